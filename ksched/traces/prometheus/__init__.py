"""Read a cluster's history from the series of kube-state-metrics and cAdvisor in a Prometheus server.

Times and requests come from the series, and specs from a snapshot. The result goes to the builder of all histories,
:mod:`ksched.traces.kubernetes.history`.

Where to change what:

- To read another metric: a query in ``pod_series`` or ``node_series``, and its use in the matching ``_manifests``.
- To read another shape of usage: ``usage_series``. ``pod_usage`` merges the series of a pod, and ``measuring`` adds its
  ``oom_kills`` and words the warnings.
- To change which deletions count as evictions: ``evictions``.
- To change the labels of nodes that are gone: ``label_evidence`` has the facts, and ``gone_nodes`` the guesses.
- To change how clusters are told apart: ``exporters``.
- To change authentication, retries or the messages about a server: ``client``.
- To change how queries are divided and resumed: ``queries``.
"""
