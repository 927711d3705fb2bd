# A pod with the volume of a stopped node, for 'verify', 'recover', 'restore' and 'backup --data'. For node 3:
#   sed s/NODE/3/ packaging/kubernetes/offline.yaml | kubectl apply -f -
#   kubectl exec offline-3 -- synod verify node
#   kubectl delete pod offline-3
# Do not pass this file to 'kubectl delete', which would delete the volume too. See 'synod help kubernetes'.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-synod-NODE
  labels: {app: synod}
# As in synod.yaml.
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}
---
apiVersion: v1
kind: Pod
metadata:
  name: offline-NODE
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: synod
      image: synod
      imagePullPolicy: IfNotPresent
      # Waits for input that never comes, because the image has no 'sleep'.
      args: [backup, verify, "-"]
      stdin: true
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /var/lib/synod}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-synod-NODE}
    - name: tmp
      emptyDir: {}
