# Three nodes on Kubernetes 1.31 or newer. Make the image available to the cluster, and create the secrets first:
#   synod credentials cluster cluster.secret
#   synod credentials add alice --file credentials.toml
#   kubectl create secret generic synod --from-file=cluster.secret --from-file=credentials.toml
#   kubectl apply -f packaging/kubernetes/synod.yaml
# Clients in the same namespace then connect to http://alice:SECRET@synod:7001, others to synod.NAMESPACE:7001.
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
    - {name: http, port: 7001}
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
    - {name: http, port: 7001}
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
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
          args:
            - serve
            - --id=$(ID)
            - --listen=0.0.0.0:7001
            - --cluster=/etc/synod/synod.toml
            - --data=/var/lib/synod/node
            - --credentials=/etc/synod-secrets/credentials.toml
            - --cluster-secret=/etc/synod-secrets/cluster.secret
            # The service's DNS names. Change the last one if the cluster has another domain.
            - --host=synod
            - --host=synod.$(NAMESPACE)
            - --host=synod.$(NAMESPACE).svc
            - --host=synod.$(NAMESPACE).svc.cluster.local
          ports:
            - {name: http, containerPort: 7001}
          # At startup the node reads and verifies all its persistent state.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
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
            - {name: members, mountPath: /etc/synod, readOnly: true}
            - {name: secrets, mountPath: /etc/synod-secrets, readOnly: true}
      volumes:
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
