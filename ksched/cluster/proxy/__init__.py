"""kube-proxy: which pod a connection to a Service reaches, from where and when.

Where to change what:

- To change Service routing: this package: ``service_port.py`` finds the eligible pods, ``balancers.py`` picks one.
"""
