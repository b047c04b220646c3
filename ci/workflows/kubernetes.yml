# Runs seeds of a system for a night, on four machines. Copy Tribunal's wheel to the shared volume, and then:
#   kubectl apply -f kubernetes.yml
# In the morning, join the results where the volume is mounted:
#   tribunal merge runs
apiVersion: batch/v1
kind: Job
metadata:
  name: soak
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  # A machine that is lost starts once more, and goes on where it stopped.
  backoffLimitPerIndex: 1
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: soak
          image: python:3-slim
          workingDir: /shared
          command: [bash, -c]
          # A system that fails must not end the other machines: only exit codes above 2 are errors.
          args:
            - |
              pip install --no-index --find-links /shared tribunal || exit
              part=$((JOB_COMPLETION_INDEX + 1))
              tribunal soak raft --seed 1 --shard $part/4 --for 8h --out runs/$part
              (($? <= 2))
          resources:
            requests:
              cpu: "4"
          volumeMounts:
            - name: shared
              mountPath: /shared
      volumes:
        - name: shared
          persistentVolumeClaim:
            # Yours; all machines must be able to write to it.
            claimName: shared
