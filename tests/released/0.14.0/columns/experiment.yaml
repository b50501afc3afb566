name: columns
defaults: fixed
primary: [job_wait_mean]
axes:
  policy:
    default: {}
    private: {plugins: ["private.py:Private"]}
  seed: [1]
cluster: {images: {node_bandwidth: 125M}}
trace:
  path: trace
  replay: {mode: timestamp}
