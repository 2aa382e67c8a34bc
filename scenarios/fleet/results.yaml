# The volume for the results of `job.yaml`. Each pod writes its own results file.
#
# Pods on many machines write to this volume, so its storage class must support ReadWriteMany (such as NFS, CephFS,
# Filestore or EFS). Set `storageClassName` below if that class is not the default. Without such a class, give each pod
# an `emptyDir` instead, and copy its /results before the Job is deleted.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: detcd-sim-results
spec:
  accessModes: ["ReadWriteMany"]
  # storageClassName: nfs
  resources:
    requests:
      # Results files are small. But for each failing scenario, each pod also writes report pages and up to twenty
      # histories of tens of megabytes.
      storage: 50Gi
