package kubectlinfra

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// node is one line of a tree.
type node struct {
	name, state, phase, ready, age, detail string
	children                               []*node
}

// forest contains the trees that `kubectl infra tree` prints.
type forest struct {
	client, contracts *client.Client
	now               time.Time
	trees             []*node
	// byOwner maps the UID of a deployment to its ComputeContracts.
	byOwner map[types.UID][]*v1alpha1.ComputeContract
	// unserved explains why ComputeContracts cannot be listed. It is empty if they can.
	unserved string
	// notes are printed below the trees.
	notes []string
}

func object(o runtime.Object) metav1.Object { return o.(metav1.Object) }

func (f *forest) age(m metav1.Object) string {
	return duration.HumanDuration(f.now.Sub(m.GetCreationTimestamp().Time))
}

// deployment returns the tree of a deployment.
func (f *forest) deployment(d *client.Deployment) *node {
	title := d.Kind.Name + "/" + d.Name
	root := &node{name: title, phase: string(d.Status.Phase), ready: readiness(d.Status.Conditions), age: f.age(d.Meta)}
	f.note(title, d.Status.Conditions)
	owned := f.byOwner[d.Meta.UID]
	for _, name := range contractNames(d, owned) {
		root.children = append(root.children, f.contract(d, name, owned))
	}
	return root
}

// contractNames returns the names of the contracts in the spec. It then adds the contracts that
// were removed from the spec but still have a status or a ComputeContract.
func contractNames(d *client.Deployment, owned []*v1alpha1.ComputeContract) []string {
	names := d.ContractNames()
	add := func(name string) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for i := range d.Status.Contracts {
		add(d.Status.Contracts[i].Name)
	}
	for i := range d.Status.Requests {
		add(d.Status.Requests[i].Contract)
	}
	for _, c := range owned {
		if name := c.Labels[v1alpha1.LabelContract]; name != "" {
			add(name)
		}
	}
	return names
}

func (f *forest) contract(d *client.Deployment, name string, owned []*v1alpha1.ComputeContract) *node {
	n := &node{name: "Contract/" + name, state: "(dropped)"}
	for i := range d.Spec.Contracts {
		if d.Spec.Contracts[i].Name == name {
			n.state = string(d.Spec.Contracts[i].State)
		}
	}
	var receipt string
	for i := range d.Status.Contracts {
		if s := &d.Status.Contracts[i]; s.Name == name {
			n.phase, n.detail, receipt = string(s.Phase), s.Message, s.Receipt
		}
	}
	for _, c := range owned {
		if c.Labels[v1alpha1.LabelContract] == name {
			child := f.computeContract(c)
			if child.state == "" && d.IsReplacement(c.UID) {
				child.state = "Next"
			}
			n.children = append(n.children, child)
		}
	}
	if len(n.children) > 0 {
		return n
	}
	for i := range d.Status.Requests {
		if r := &d.Status.Requests[i]; r.Contract == name {
			n.children = append(n.children, &node{name: "ComputeContract/" + r.ComputeContract, detail: f.absent(r)})
		}
	}
	if receipt != "" {
		n.children = append(n.children, receiptNode(receipt, ""))
	}
	return n
}

// absent returns the reason why a ComputeContract is missing from the tree although the
// deployment's status lists it.
func (f *forest) absent(r *v1alpha1.ContractRequest) string {
	switch {
	case f.unserved != "":
		return "not shown"
	case r.UID == "":
		return "not created yet"
	}
	return "gone"
}

func (f *forest) computeContract(c *v1alpha1.ComputeContract) *node {
	n := &node{name: "ComputeContract/" + c.Name, phase: string(c.Status.Phase), ready: readiness(c.Status.Conditions), age: f.age(c)}
	if c.Spec.Release {
		n.state = "Released"
	}
	if c.Status.Winner != "" {
		n.detail = "won by " + c.Status.Winner
	}
	over := c.Status.Phase.Finished()
	if over { // The contract's own line already shows how it ended.
		n.ready = ""
	} else {
		f.note(n.name, c.Status.Conditions)
	}
	if a := c.Status.Attempt; a != nil {
		for _, b := range a.Bids {
			bid := &node{name: "Bid/" + b.Bidder, detail: "costs " + b.Price + ", accepted"}
			if b.Lost != "" {
				bid.detail = "lost: " + b.Lost
			}
			n.children = append(n.children, bid)
		}
	}
	for _, e := range c.Status.Endpoints {
		if over {
			break // A finished ComputeContract has no guest.
		}
		n.children = append(n.children, &node{name: "Guest/" + e.Name, detail: net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port)))})
	}
	if len(c.Status.Endpoints) == 0 && c.Status.Endpoint != "" && !over {
		n.children = append(n.children, &node{name: "Endpoint", detail: c.Status.Endpoint})
	}
	if c.Spec.Data != nil && !over {
		n.children = append(n.children, f.data(c))
	}
	if r := c.Status.Receipt; r != nil {
		n.children = append(n.children, receiptNode(r.URI, r.CID))
	}
	return n
}

// data returns the line that shows a guest's role, its running transfer and its newest backup.
func (f *forest) data(c *v1alpha1.ComputeContract) *node {
	n := &node{name: "Data", state: string(c.Spec.DataRole), detail: "no backup is known"}
	data := c.Status.Data
	if data == nil {
		return n
	}
	if len(data.Backups) > 0 {
		n.detail = "last backup " + view.ShortID(data.Backups[0].ID) + ", " + agoCell(f.now, data.Backups[0].Time.Time)
	}
	if p := data.Progress; p != nil {
		n.phase = string(p.Operation)
		n.detail = units.FormatSize(p.Bytes) + " transferred; " + n.detail
	}
	return n
}

// receiptNode returns the line for a bidder's receipt.
func receiptNode(uri, cid string) *node {
	n := &node{name: "Receipt/" + recordKey(uri), detail: uri}
	if cid != "" {
		n.detail += ", " + cid
	}
	return n
}

// recordKey returns the last segment of an AT URI.
func recordKey(uri string) string { return uri[strings.LastIndexByte(uri, '/')+1:] }

// collection returns the tree of a collection, including the deployments that it serves.
func (f *forest) collection(t client.Target, obj runtime.Object, served map[string]*client.Deployment) *node {
	var status *v1alpha1.InfraCollectionStatus
	switch o := obj.(type) {
	case *v1alpha1.InfraCollection:
		status = &o.Status
	case *v1alpha1.EphemeralInfraCollection:
		status = &o.Status
	}
	title := t.Kind.Name + "/" + t.Name
	root := &node{name: title, ready: readiness(status.Conditions), age: f.age(object(obj))}
	f.note(title, status.Conditions)
	for i := range status.Children {
		c := &status.Children[i]
		if d := served[c.Name]; d != nil {
			root.children = append(root.children, f.deployment(d))
			delete(served, c.Name)
			continue
		}
		n := &node{name: "Record/" + recordKey(c.URI)}
		switch {
		case c.Conflict != "":
			n.detail = string(c.Conflict)
		case c.BoundBy != "":
			n.detail = "bound by " + c.BoundBy
		case c.Name != "":
			n.detail = "served as " + c.Name
		}
		root.children = append(root.children, n)
	}
	// The collection's status can lag, so also show the deployments that it does not list yet.
	var rest []string
	for name := range served {
		rest = append(rest, name)
	}
	slices.Sort(rest)
	for _, name := range rest {
		root.children = append(root.children, f.deployment(served[name]))
	}
	return root
}

// note adds a note for each condition that requires attention.
func (f *forest) note(title string, conditions []metav1.Condition) {
	for _, c := range client.Problems(conditions) {
		text := fmt.Sprintf("%s: %s=%s, %s", title, c.Type, c.Status, c.Reason)
		if c.Message != "" {
			text += ": " + c.Message
		}
		f.notes = append(f.notes, text)
	}
}

// readiness returns the value of the READY column. It is empty if there is no Ready condition.
func readiness(conditions []metav1.Condition) string {
	if c := meta.FindStatusCondition(conditions, v1alpha1.ConditionReady); c != nil {
		return string(c.Status)
	}
	return ""
}
