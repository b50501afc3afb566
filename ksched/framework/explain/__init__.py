"""Decision explanations: every plugin's result on every node, and possible remedies."""
