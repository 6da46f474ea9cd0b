# Three nodes, each with a disk of its own. Put the image where your cluster finds it, name it below, and:
#
#   kubectl apply -f ferrolite.yaml
#   kubectl exec -it ferrolite-1 -- ferrolite shell --servers ferrolite-1.ferrolite:9001
#
# Programs in the cluster find a node that can answer at ferrolite-client:9001. It takes Kubernetes 1.28 or later.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ferrolite
  labels:
    app.kubernetes.io/name: ferrolite
data:
  # A pod with an empty disk joins the cluster. Pod 1 creates one only if all three answer that they have none.
  ferrolite.conf: |
    bootstrap = true
    join = ferrolite-1.ferrolite:9001,ferrolite-2.ferrolite:9001,ferrolite-3.ferrolite:9001
---
# The nodes' names. They have to resolve before a node is ready: without the others none ever is.
apiVersion: v1
kind: Service
metadata:
  name: ferrolite
  labels: &labels
    app.kubernetes.io/name: ferrolite
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: ferrolite
      port: 9001
---
apiVersion: v1
kind: Service
metadata:
  name: ferrolite-client
  labels: &labels
    app.kubernetes.io/name: ferrolite
spec:
  selector: *labels
  ports:
    - name: ferrolite
      port: 9001
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ferrolite
  labels: &labels
    app.kubernetes.io/name: ferrolite
spec:
  maxUnavailable: 1
  selector:
    matchLabels: *labels
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ferrolite
  labels: &labels
    app.kubernetes.io/name: ferrolite
spec:
  serviceName: ferrolite
  replicas: 3
  # Nodes are numbered from 1.
  ordinals:
    start: 1
  # All at once: they wait for each other. Updates go one by one all the same.
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      # Time to hand leadership over and to write the database files.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: ferrolite
          image: ferrolite
          args:
            - serve
            - --config=/etc/ferrolite/ferrolite.conf
            - --id=$(NUMBER)
            - --address=$(POD).ferrolite.$(NAMESPACE).svc:9001
            - --listen=0.0.0.0:9001
            - --data-dir=/data
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: NUMBER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          ports:
            - name: ferrolite
              containerPort: 9001
          # Ready: the node knows a leader and has the cluster's data. The probes also work when the node requires TLS.
          readinessProbe:
            httpGet:
              path: /readyz
              port: ferrolite
            periodSeconds: 5
            timeoutSeconds: 3
          # Recovery and a first copy of all data may take long; nobody restarts the node for that.
          startupProbe:
            httpGet:
              path: /livez
              port: ferrolite
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet:
              path: /livez
              port: ferrolite
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            # The node derives the limits of statements from this.
            limits:
              memory: 1Gi
          volumeMounts:
            - name: data
              mountPath: /data
            - name: settings
              mountPath: /etc/ferrolite
            - name: temporary
              mountPath: /tmp
      volumes:
        # For large sorts, and for `ferrolite restore --into` inside of a pod.
        - name: temporary
          emptyDir:
            sizeLimit: 10Gi
        - name: settings
          configMap:
            name: ferrolite
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
