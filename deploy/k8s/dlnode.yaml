# A training run on Kubernetes: equal pods that find each other through a headless service.
#
#	kubectl create secret generic dlnode --from-literal=secret="$(openssl rand -hex 32)"
#	kubectl apply -f deploy/k8s/dlnode.yaml
#	kubectl scale statefulset dlnode --replicas=8
#	kubectl exec dlnode-0 -- /dlnode status --addr dlnode-0.dlnode:7947
#	kubectl delete -f deploy/k8s/dlnode.yaml      # checkpoints stay in the volume claims
#
# This file is made by 'make generate-k8s' from the directory statefulset, where the comments are. To train a job of your own, change
# the kustomization there: docs/guides/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: dlnode
  name: dlnode
spec:
  clusterIP: None
  ports:
  - name: gossip
    port: 7946
    protocol: TCP
  - name: gossip-udp
    port: 7946
    protocol: UDP
  - appProtocol: tcp
    name: grpc
    port: 7947
    protocol: TCP
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: dlnode
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: dlnode
  name: dlnode
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: dlnode
    ports:
    - port: 7946
      protocol: TCP
    - port: 7946
      protocol: UDP
    - port: 7947
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dlnode
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: dlnode
  name: dlnode
spec:
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: dlnode
  serviceName: dlnode
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dlnode
        app.kubernetes.io/part-of: dlnode
        istio.io/dataplane-mode: none
        sidecar.istio.io/inject: "false"
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - run
        - --bind=$(POD_IP):7946
        - --grpc=$(POD_IP):7947
        - --health=$(POD_IP):7948
        - --http=:7949
        - --join=$(SERVICE):7946
        - --label=$(RUN)
        - --zone=$(ZONE)
        - --dir=/data/runs/$(RUN)
        - --after-end=$(AFTER_END)
        - --left-code=$(LEFT_CODE)
        - --log-format=json
        - /etc/dlnode/job.yaml
        env:
        - name: RUN
          value: dlnode-ddkbd69fc9
        - name: SERVICE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['app.kubernetes.io/name']
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: DLNODE_SECRET
          valueFrom:
            secretKeyRef:
              key: secret
              name: dlnode
        - name: DLNODE_DATA
          value: /data/sets
        - name: TMPDIR
          value: /data
        - name: AFTER_END
          value: stay
        - name: LEFT_CODE
          value: "0"
        image: dlnode:latest
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 3
          grpc:
            port: 7948
            service: live
          periodSeconds: 10
          terminationGracePeriodSeconds: 5
          timeoutSeconds: 5
        name: dlnode
        ports:
        - containerPort: 7946
          name: gossip
          protocol: TCP
        - containerPort: 7946
          name: gossip-udp
          protocol: UDP
        - containerPort: 7947
          name: grpc
          protocol: TCP
        - containerPort: 7948
          name: health
          protocol: TCP
        - containerPort: 7949
          name: http
          protocol: TCP
        readinessProbe:
          grpc:
            port: 7948
            service: ready
          periodSeconds: 5
          timeoutSeconds: 3
        resources:
          limits:
            memory: 2Gi
          requests:
            cpu: 250m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /etc/dlnode
          name: job
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: dlnode
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: dlnode
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: dlnode-ddkbd69fc9
        name: job
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 5Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: dlnode
  name: dlnode
spec:
  maxUnavailable: 25%
  selector:
    matchLabels:
      app.kubernetes.io/name: dlnode
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
data:
  job.yaml: |
    name: mnist-mlp
    data: mnist
    model:
      - flatten
      - dense: {units: 128, activation: relu}
      - dropout: {rate: 0.2}
      - dense: {units: 10, activation: softmax}
    loss: sparse_categorical_crossentropy
    metrics: [accuracy]
    optimizer:
      adam: {learning_rate: 0.001}
    batch: {global: 192, microbatch: 16}
    epochs: 5
    validation: {split: 0.1}
    early_stopping: {monitor: val_loss, patience: 2, restore_best: true}
    checkpoint:
      # dir: s3://BUCKET/mnist # a Job requires it, since its pods lose their volumes
      every_steps: 100
      keep: 3
      replicas: 2
kind: ConfigMap
metadata:
  name: dlnode-ddkbd69fc9
