apiVersion: v1
kind: Service
metadata:
  name: dlnode
  labels: {app.kubernetes.io/name: dlnode}
spec:
  clusterIP: None # one DNS record for each pod
  publishNotReadyAddresses: true # nodes have to find each other before they are ready
  selector: {app.kubernetes.io/name: dlnode}
  ports:
    - {name: gossip, port: 7946, protocol: TCP}
    - {name: gossip-udp, port: 7946, protocol: UDP}
    - {name: grpc, port: 7947, protocol: TCP, appProtocol: tcp} # TLS, which a mesh must not take for plain HTTP/2
