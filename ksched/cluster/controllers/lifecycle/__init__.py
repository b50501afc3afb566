"""Controllers that clean up or guard objects: garbage collection, namespaces, quotas and disruption budgets."""
