# Three nodes with TLS and credentials, on Kubernetes 1.31 or newer. 'synod help kubernetes' explains how to create the
# Secret that they need, and how to scale, back up and restore the cluster. New pods become ready only after you have run
# 'kubectl exec synod-1 -- synod init' once.
apiVersion: v1
kind: ConfigMap
metadata:
  name: synod
data:
  synod.toml: |
    [members]
    1 = "synod-1.synod-nodes:7001"
    2 = "synod-2.synod-nodes:7001"
    3 = "synod-3.synod-nodes:7001"
---
# Gives each node a stable DNS name.
apiVersion: v1
kind: Service
metadata:
  name: synod-nodes
  labels: {app: synod}
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: synod}
  ports:
    - {name: https, port: 7001}
---
# For clients: routes to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: synod
  labels: {app: synod}
spec:
  selector: {app: synod}
  ports:
    - {name: https, port: 7001}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod
spec:
  # Two of three are a majority.
  maxUnavailable: 1
  selector:
    matchLabels: {app: synod}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod
  labels: {app: synod}
spec:
  serviceName: synod-nodes
  replicas: 3
  # Node IDs start at 1.
  ordinals: {start: 1}
  # No node of a new cluster is ready before the others have started.
  podManagementPolicy: Parallel
  # A rollout must not stop the next pod while peers still have the last one's old address from a DNS cache.
  minReadySeconds: 30
  selector:
    matchLabels: {app: synod}
  template:
    metadata:
      labels: {app: synod}
    spec:
      automountServiceAccountToken: false
      # Services named synod* would inject SYNOD_* variables, the prefix of the program's options.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: synod}
      containers:
        - name: synod
          image: synod
          imagePullPolicy: IfNotPresent
          env:
            - name: ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            # For 'kubectl exec POD -- synod ...'.
            - {name: SYNOD_CONNECT, value: "unix:/tmp/synod.sock"}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
          args:
            - serve
            - --id=$(ID)
            - --listen=0.0.0.0:7001
            - --listen=unix:/tmp/synod.sock
            - --reload-socket=/tmp/reload.sock
            - --cluster=/etc/synod/synod.toml
            # A pod from 'kubectl scale' waits for 'members add'.
            - --join-if-unlisted
            - --data=/var/lib/synod/node
            - --credentials=/etc/synod-secrets/credentials.toml
            - --cluster-secret=/etc/synod-secrets/cluster.secret
            - --tls-ca=/etc/synod-secrets/ca.pem
            - --tls-cert=/etc/synod-secrets/node.pem
            - --tls-key=/etc/synod-secrets/node.key
            # The DNS names of the service and the pod. The node also accepts those in its certificate.
            - --host=synod
            - --host=synod.$(NAMESPACE)
            - --host=synod.$(NAMESPACE).svc
            - --host=synod.$(NAMESPACE).svc.cluster.local
            - --host=synod-$(ID).synod-nodes.$(NAMESPACE).svc.cluster.local
          ports:
            - {name: https, containerPort: 7001}
          lifecycle:
            # Keeps serving until the service has stopped routing to this pod.
            preStop:
              sleep: {seconds: 5}
          # At startup the node reads and verifies all its persistent state.
          startupProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/synod}
            - {name: tmp, mountPath: /tmp}
            - {name: members, mountPath: /etc/synod, readOnly: true}
            - {name: secrets, mountPath: /etc/synod-secrets, readOnly: true}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: members
          configMap: {name: synod}
        - name: secrets
          secret: {secretName: synod, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
