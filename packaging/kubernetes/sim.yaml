# One million simulation seeds, sharded across 16 pods:
#   kubectl apply -f packaging/kubernetes/sim.yaml
#   kubectl logs -l app=synod-sim --tail=-1 --prefix | grep -e VIOLATION -e held
# A pod completes if all its seeds pass. On a violation its index fails, its log shows how to reproduce the run, and the
# others continue. For a larger campaign, such as 100000000 seeds on 1000 pods, change --seeds, and set completions and
# the --shard count to the same number; parallelism sets how many pods run at once.
apiVersion: batch/v1
kind: Job
metadata:
  name: synod-sim
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 16
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      # Violations are deterministic, so do not retry.
      - action: FailIndex
        onExitCodes: {operator: In, values: [1, 2]}
      - action: Ignore
        onPodConditions:
          - {type: DisruptionTarget, status: "True"}
  template:
    metadata:
      labels: {app: synod-sim}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      # Services named synod* would inject SYNOD_* variables, the prefix of the program's options.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: sim
          image: synod
          imagePullPolicy: IfNotPresent
          args:
            - sim
            - --protocol=log
            - --seeds=1000000
            # The second number must equal completions.
            - --shard=$(JOB_COMPLETION_INDEX)/16
            - --trace=/tmp/violation.jsonl
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {cpu: "2", memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
