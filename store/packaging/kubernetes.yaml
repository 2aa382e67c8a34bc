# A cluster of three members, without TLS. See docs/operate/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: etcd
spec:
  selector:
    app.kubernetes.io/name: detcd
  ports:
    - name: client
      port: 2379
---
apiVersion: v1
kind: Service
metadata:
  name: etcd-members
spec:
  clusterIP: None
  # Members must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: detcd
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: detcd
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  serviceName: etcd-members
  replicas: 3
  # Start all pods at once. The default waits until the first pod is ready, which needs a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: detcd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: detcd
    spec:
      automountServiceAccountToken: false
      # Service links would inject variables such as ETCD_PORT, which the server would try to read as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 2379
        runAsGroup: 2379
        fsGroup: 2379
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: detcd
      volumes:
        - name: tmp
          emptyDir: {}
      containers:
        - name: etcd
          image: localhost/detcd
          imagePullPolicy: IfNotPresent
          command:
            - etcd
            - --name=$(POD)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=http://$(POD).etcd-members.$(NAMESPACE).svc:2379
            - --initial-advertise-peer-urls=http://$(POD).etcd-members:2380
            - --initial-cluster=etcd-0=http://etcd-0.etcd-members:2380,etcd-1=http://etcd-1.etcd-members:2380,etcd-2=http://etcd-2.etcd-members:2380
            - --initial-cluster-state=new
            - --initial-cluster-token=$(NAMESPACE)
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # Allow ten minutes for startup. Before it serves /livez, a new member waits for its peers, and a member that
          # crashed scans its whole database.
          startupProbe:
            httpGet:
              path: /livez
              port: 2381
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: 2381
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: 2381
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
            # CPU profiles need a temporary file.
            - name: tmp
              mountPath: /tmp
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
