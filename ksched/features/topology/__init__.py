"""The topology domains of the nodes, and how gangs spread over them."""

TABLES = ("node_domains",)
