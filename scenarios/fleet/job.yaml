# Runs simulations on a Kubernetes cluster. Each pod runs one shard of the seeds and writes a results file.
#
#   kubectl apply -f scenarios/fleet/results.yaml    # the volume, once
#   kubectl apply -f scenarios/fleet/job.yaml
#   kubectl wait --for=condition=complete --timeout=8h job/detcd-sim    # after a violation, the condition is `failed`
#   # copy /results from the volume, then:
#   cargo sim -- merge results/results-*.jsonl       # also matches the unfinished results of evicted pods
#
# To change the number of shards, edit both `completions` and the number after the slash in `args`.
apiVersion: batch/v1
kind: Job
metadata:
  name: detcd-sim
spec:
  completionMode: Indexed
  completions: 64
  parallelism: 64
  # An evicted pod is retried, and repeats the same runs. A pod that found a violation is not retried.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      # An evicted pod gets SIGTERM and exits with code 2 (inconclusive). This rule comes first, so that the exit code
      # does not fail the shard.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
      - action: FailIndex
        onExitCodes:
          containerName: sim
          operator: In
          values: [1, 2, 3, 4]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: sim
          image: detcd-sim
          args: ["swarm", "--seeds", "0..100000", "--shard", "$(JOB_COMPLETION_INDEX)/64", "--jobs", "1", "--report-dir", "/results"]
          resources:
            requests: { cpu: "1", memory: 512Mi }
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: detcd-sim-results
