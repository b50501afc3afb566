"""Job accounting over result tables.

A *job* is what a user submitted. It asks for one or more *replicas*, and each pod is one *attempt* of a replica. This
package sums attempts into the tables ``replicas`` and ``jobs``, and audits them. It knows nothing of the cluster, so
the recorder and the report share it.
"""

from ksched.common.accounting import states
from ksched.common.accounting.derive import derive_accounts
from ksched.common.accounting.tables import held_node

__all__ = ["derive_accounts", "held_node", "states"]
