# The pods of dlnode may call each other and DNS. The policy of each run still admits only its own pods.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dlnode-egress
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/part-of: dlnode}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector:
            matchLabels: {app.kubernetes.io/part-of: dlnode}
    - ports: # at any address, since a cache on the machine is no pod
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    - to: # the DNS pods of OpenShift listen on another port
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: openshift-dns}
      ports:
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
