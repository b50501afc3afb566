"""Admission: defaults, admission plugins and validation of an object before it is stored."""

from ksched.cluster.apiserver.admission.admission import Admission
from ksched.cluster.apiserver.admission.plugin import AdmissionContext

__all__ = ["Admission", "AdmissionContext"]
