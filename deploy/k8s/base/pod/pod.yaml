apiVersion: apps/v1
kind: StatefulSet
metadata: {name: any}
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dlnode
        app.kubernetes.io/part-of: dlnode # the same in all runs
        # Nodes encrypt and authenticate their own traffic, so they stay out of Istio's mesh, in both of its modes.
        sidecar.istio.io/inject: "false"
        istio.io/dataplane-mode: none
    spec:
      # On SIGTERM a node saves its last completed step, which takes time if the state is large and the disk slow.
      terminationGracePeriodSeconds: 120
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints: # over zones, and over machines
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: dlnode}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: dlnode}
      containers:
        - name: dlnode
          image: dlnode:latest
          imagePullPolicy: IfNotPresent
          args: # a node's name is the pod's host name
            - run
            - --bind=$(POD_IP):7946
            - --grpc=$(POD_IP):7947
            - --health=$(POD_IP):7948
            - --http=:7949 # the live page and /metrics, for who has the token
            - --join=$(SERVICE):7946
            - --label=$(RUN)
            - --zone=$(ZONE)
            - --dir=/data/runs/$(RUN)
            - --after-end=$(AFTER_END)
            - --left-code=$(LEFT_CODE)
            - --log-format=json
            - /etc/dlnode/job.yaml
          env:
            - {name: RUN, value: dlnode} # becomes the name of the ConfigMap: a changed job file begins its own run
            - name: SERVICE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['app.kubernetes.io/name']"}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: ZONE # Kubernetes 1.35 and newer copy this label from the machine; before, it is empty
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: DLNODE_SECRET # also for dlnode status
              valueFrom: {secretKeyRef: {name: dlnode, key: secret}}
            - {name: DLNODE_DATA, value: /data/sets}
            - {name: TMPDIR, value: /data} # the root is read-only
          ports:
            - {name: gossip, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: grpc, containerPort: 7947, protocol: TCP}
            - {name: health, containerPort: 7948, protocol: TCP}
            - {name: http, containerPort: 7949, protocol: TCP}
          readinessProbe: # the node trains with the others, or has the final state
            grpc: {port: 7948, service: ready}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe: # the node works, or loads its data; a frozen one is started again
            grpc: {port: 7948, service: live}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
            terminationGracePeriodSeconds: 5
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 2Gi} # no CPU limit: a throttled node delays all others
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: job, mountPath: /etc/dlnode, readOnly: true}
      volumes:
        - name: job
          configMap: {name: dlnode}
