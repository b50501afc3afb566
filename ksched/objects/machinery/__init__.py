"""The basis of all kinds: the model base class, metadata, quantities and selectors."""
