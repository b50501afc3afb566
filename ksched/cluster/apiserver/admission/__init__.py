"""Admission: defaults, admission plugins and validation of an object before it is stored.

Where to change what:

- To add an admission plugin: this package, listed in ``admission.py``.
"""

from ksched.cluster.apiserver.admission.admission import Admission
from ksched.cluster.apiserver.admission.plugin import AdmissionContext

__all__ = ["Admission", "AdmissionContext"]
