"""The api-server model: objects in etcd behind verbs, admission, optimistic concurrency and watches."""
