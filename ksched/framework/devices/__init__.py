"""The devices that ResourceClaims and extended resources take."""
