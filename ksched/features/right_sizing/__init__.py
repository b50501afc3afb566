"""The requests that a policy sets.

``admission.py`` calls ``set_requests`` for each new pod, and ``replacements.py`` stops the running pods that are to get
new requests. ``ksched/framework/requests.py`` turns a plugin's answer into a spec.
"""

TABLES = ()
