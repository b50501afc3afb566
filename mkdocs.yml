# The documentation site: pip install -e ".[docs]" && mkdocs serve
site_name: ksched
site_description: Scheduler research for Kubernetes
use_directory_urls: false  # so that the built pages open from disk
strict: true

theme:
  name: material
  font: false  # nothing is loaded from elsewhere
  features: [navigation.sections, navigation.indexes, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: indigo}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: indigo}

exclude_docs: |
  /tools/

validation:
  omitted_files: warn
  anchors: warn

plugins:
  - search
  - mkdocs-jupyter:
      include_source: true
      ignore_h1_titles: true

markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences

nav:
  - README.md
  - tour.md
  - tutorial.md
  - How to:
      - how-to/papers.md
      - how-to/write-a-plugin.md
      - how-to/evaluate-in-python.md
      - how-to/benchmark.md
      - how-to/replicates.md
      - how-to/write-a-filter.md
      - how-to/write-a-score.md
      - how-to/write-a-stateful-plugin.md
      - how-to/place-several-pods.md
      - how-to/test-in-a-cluster.md
      - how-to/write-a-metric.md
      - how-to/write-a-trace-reader.md
      - how-to/use-your-own-trace.md
      - how-to/change-a-trace.md
      - how-to/public-traces.md
      - how-to/sweep-a-weight.md
      - how-to/tune-a-policy.md
      - how-to/train-a-policy.md
      - how-to/queue-policies.md
      - how-to/explain-a-decision.md
      - how-to/follow-a-pod.md
      - how-to/compare-decisions.md
      - how-to/step-through-a-run.md
      - how-to/read-a-report.md
      - how-to/read-results.md
      - how-to/run-on-a-cluster.md
      - how-to/play-manifests.md
      - how-to/serve.md
      - how-to/real-cluster.md
      - how-to/groups.md
      - how-to/autoscaling.md
      - how-to/share-a-cluster.md
      - how-to/energy.md
      - how-to/traffic.md
      - how-to/containers.md
      - how-to/container-runtime.md
      - how-to/run-times-and-usage.md
      - how-to/faults.md
      - how-to/etcd-faults.md
  - Notebooks:
      - notebooks/step-a-run.ipynb
      - notebooks/draw-your-own-figure.ipynb
  - Background:
      - background/what-is-modelled.md
      - background/jobs.md
      - background/direct-path.md
      - background/paired-designs.md
      - background/censoring.md
      - background/fragmentation.md
      - background/determinism.md
      - background/statistics.md
      - performance.md
      - conformance.md
  - Reference:
      - reference/commands.md
      - reference/python.md
      - reference/plugin-contract.md
      - reference/plugin-errors.md
      - reference/gallery.md
      - reference/plugins.md
      - reference/metrics.md
      - reference/experiment-file.md
      - reference/play-file.md
      - reference/policy-fragment.md
      - reference/replay-options.md
      - reference/trace-edits.md
      - reference/cluster-options.md
      - reference/delays.md
      - reference/scheduler-configuration.md
      - reference/job-tables.md
      - reference/trace-format.md
      - reference/trace-generator.md
      - reference/result-tables.md
