# All KubeVirt components use one image. Without the ImageVolume feature gate, about half of the
# VirtualMachineInstances with a disk from an image get a status that this Kubernetes version rejects.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: kubevirt-cluster-critical}
value: 1000000000
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: virt-operator, namespace: kubevirt}
spec:
  selector: {matchLabels: {kubevirt.io: virt-operator}}
  template:
    metadata: {labels: {kubevirt.io: virt-operator}}
    spec:
      serviceAccountName: kubevirt-operator
      containers:
      - name: virt-operator
        image: &image localhost/virt-operator:node
        command: [virt-operator, --port, "8443"]
        ports: [{name: metrics, containerPort: 8443}, {name: webhooks, containerPort: 8444}]
        env:
        - {name: VIRT_OPERATOR_IMAGE, value: *image}
        - {name: VIRT_API_IMAGE, value: *image}
        - {name: VIRT_CONTROLLER_IMAGE, value: *image}
        - {name: VIRT_HANDLER_IMAGE, value: *image}
        - {name: VIRT_LAUNCHER_IMAGE, value: *image}
        volumeMounts:
        - {name: certificates, mountPath: /etc/virt-operator/certificates}
        - {name: profiles, mountPath: /profile-data}
      volumes:
      - {name: certificates, secret: {secretName: kubevirt-operator-certs, optional: true}}
      - {name: profiles, emptyDir: {}}
---
apiVersion: kubevirt.io/v1
kind: KubeVirt
metadata: {name: kubevirt, namespace: kubevirt}
spec:
  imagePullPolicy: IfNotPresent
  infra: {replicas: 1, nodePlacement: {}}
  configuration:
    commonInstancetypesDeployment: {enabled: false}
    seccompConfiguration: {virtualMachineInstanceProfile: {customProfile: {runtimeDefaultProfile: true}}}
    developerConfiguration: {useEmulation: true, featureGates: [ImageVolume]}
  customizeComponents:
    patches:
    - resourceType: DaemonSet
      resourceName: virt-handler
      type: json
      patch: |
        [{"op": "add", "path": "/spec/template/spec/securityContext", "value": {"runAsUser": 0}},
         {"op": "add", "path": "/spec/template/spec/containers/0/readinessProbe/initialDelaySeconds", "value": 1},
         {"op": "add", "path": "/spec/template/spec/containers/0/readinessProbe/periodSeconds", "value": 1}]
    - resourceType: Deployment
      resourceName: "*"
      type: json
      patch: |
        [{"op": "add", "path": "/spec/template/spec/containers/0/readinessProbe/initialDelaySeconds", "value": 1},
         {"op": "add", "path": "/spec/template/spec/containers/0/readinessProbe/periodSeconds", "value": 1}]
