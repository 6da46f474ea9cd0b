# A three-node cluster with one volume per node. Push the image to your registry, set `image` below, then run:
#
#   kubectl create secret generic ferrolite --from-literal=secret=ferrolite-secret-$(openssl rand -hex 32)
#   kubectl apply -f ferrolite.yaml
#   kubectl exec -it ferrolite-1 -- ferrolite shell --servers ferrolite-1.ferrolite:9001
#
# Applications reach a ready node at ferrolite-client:9001. Requires Kubernetes 1.28 or later.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ferrolite
  labels:
    app.kubernetes.io/name: ferrolite
data:
  # A pod with an empty volume joins the cluster. Pod 1 creates one only if all three pods report that they have none.
  ferrolite.conf: |
    bootstrap = true
    join = ferrolite-1.ferrolite:9001,ferrolite-2.ferrolite:9001,ferrolite-3.ferrolite:9001
---
# DNS names of the nodes. They must resolve before the pods are ready, because a node needs its peers to become ready.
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
  # Node IDs start at 1.
  ordinals:
    start: 1
  # Start all pods together, because they wait for each other. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      # Allows time to transfer leadership and write the database files.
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
            - name: FERROLITE_SECRET
              valueFrom: &secret
                secretKeyRef:
                  name: ferrolite
                  key: secret
            # For client commands in the pod. It gives them all rights until there are users.
            - name: FERROLITE_TOKEN
              valueFrom: *secret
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
          # Ready: the node knows a leader and has the cluster's data. The probes need no TLS.
          readinessProbe:
            httpGet:
              path: /readyz
              port: ferrolite
            periodSeconds: 5
            timeoutSeconds: 3
          # Allows up to an hour for crash recovery or the initial copy of the data.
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
            # The node derives its per-statement memory limits from this value.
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
        # For large sorts, and for `ferrolite restore --into` inside a pod.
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
