"""Custom resources that affect scheduling are named as not modelled, by their API group."""

import pytest

from ksched.objects import ManifestWarning, read_manifests


def manifest(version, kind):
    return f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: a}}\n"


@pytest.mark.parametrize(
    ("version", "kind", "advice"),
    [
        ("kubeflow.org/v1", "PyTorchJob", "creates no pods: write a batch/v1 Job"),
        ("jobset.x-k8s.io/v1alpha2", "JobSet", "creates no pods"),
        ("ray.io/v1", "RayCluster", "StatefulSet or Deployment"),
        ("batch.volcano.sh/v1alpha1", "Job", "creates no pods: write a batch/v1 Job"),
        ("scheduling.volcano.sh/v1beta1", "PodGroup", "PodGroup of scheduling.x-k8s.io"),
        ("scheduling.volcano.sh/v1beta1", "Queue", "limits nothing: write a ClusterQueue"),
        ("scheduling.x-k8s.io/v1alpha1", "ElasticQuota", "limits nothing"),
        ("kueue.x-k8s.io/v1beta2", "Workload", "write the Job"),
        ("kueue.x-k8s.io/v1beta2", "ClusterQueue", "argument 'file' of the plugin Kueue"),
        ("karpenter.sh/v1", "NodePool", "'autoscaling'"),
        ("keda.sh/v1alpha1", "ScaledObject", "HorizontalPodAutoscaler"),
    ],
)
def test_the_warning_says_what_to_write_instead(version, kind, advice):
    with pytest.warns(ManifestWarning, match=f"^{kind} of {version.partition('/')[0]} .*{advice}") as caught:
        assert read_manifests(manifest(version, kind)) == []
    assert len(caught) == 1


def test_a_kind_of_the_same_name_in_another_group_has_no_part():
    with pytest.warns(ManifestWarning, match="no part in scheduling here: 1 Queue"):
        read_manifests(manifest("rabbitmq.com/v1beta1", "Queue"))


def test_the_two_pod_groups_are_different_kinds():
    versions = ["scheduling.k8s.io/v1alpha2", "scheduling.x-k8s.io/v1alpha1"]
    objects = read_manifests("---\n".join(manifest(version, "PodGroup") for version in versions))
    assert [obj.API_VERSION for obj in objects] == versions
