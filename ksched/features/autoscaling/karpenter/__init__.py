"""A model of Karpenter."""
