// Package kubernetes is the provider that runs guests in a cluster. A guest can be a pod of any OCI
// image, with infra-guest as its first process. If KubeVirt is installed, a guest can also be a
// virtual machine.
//
// A guest consists of four objects with the same name: a Pod, a PersistentVolumeClaim for its file
// system, a Service, and a Secret for its host key. Each pod runs once. When a pod stops, the
// hosting controller is notified and requests a new pod. The provider does not use a StatefulSet,
// because only a provider call may restart a guest that powered itself off.
//
// The guest's system is on the claim, because a container's own file system would lose what the user
// data has installed. The cost of plain Pods is that a guest whose pod has ended waits for the controller.
//
// # Virtual machines
//
// If the image is a KubeVirt containerDisk, a VirtualMachineInstance replaces the Pod. The instance
// must also run only once, so the provider does not use a VirtualMachine. Starting the instance
// requires two provider calls. The first call creates a pod that writes the image to the claim as a
// raw disk. After that pod succeeds, the second call creates the instance. The Secret and the
// infra-guest binary are attached as disks. From these disks, cloud-init installs the agent as a
// service.
//
// A pod's status reports how the pod terminated. An instance's status does not report whether the
// guest requested the shutdown. A provider call therefore determines the cause and records it on
// the claim; see termination.go.
//
// # Fencing
//
// The ledger is stored in a ConfigMap called the anchor. The anchor remains after the deployment is
// deleted. A provider call starts by updating the anchor: it raises the token and sets "busy". That
// update is conditional on the anchor's resourceVersion. The call clears "busy" when it finishes.
//
// Only one call is admitted at a time. However, a call can pause after its first update, and resume
// after a newer call has started. To make such a stale call harmless, every object is owned by a
// second ConfigMap, called the root:
//
//   - A call that finds the anchor busy creates a new root, records it in the anchor, transfers all
//     objects to it, and then deletes the old root.
//   - A call updates and deletes only objects that its own root owns. It reads an object's owner,
//     UID and resourceVersion together. The change is conditional on that UID and resourceVersion.
//     A transfer changes the resourceVersion as well as the owner.
//   - A new object refers to the call's root by UID. If that root no longer exists, the cluster's
//     garbage collector deletes the object.
//
// If the anchor is not busy, all requests of earlier calls have finished and the root is reused.
//
// Deletion removes the root last, so objects that are created late are also garbage collected.
//
// An admission policy that compares tokens could not replace the owner references, because it would
// read the ledger from a cache, which can be stale.
//
// # Kept disks
//
// A kept disk is a claim without an owner. An annotation on the claim describes the disk. Once the
// disk has been kept, the claim owns the guest's Secret, even after an undelete. A single patch of
// the claim therefore removes the claim and the Secret from a deployment. Another single patch
// assigns them to the root of a new deployment.
package kubernetes
