package notifier

import (
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/problem"
)

// mirror keeps the last known objects. A failed list removes none, so an outage ends no problem.
type mirror struct {
	// answered is closed when the first list of each kind has ended.
	answered chan struct{}

	mu      sync.Mutex
	objects map[*client.Kind]map[string]runtime.Object
	results map[*client.Kind]error
}

func newMirror(kinds []*client.Kind) *mirror {
	m := &mirror{answered: make(chan struct{}), objects: map[*client.Kind]map[string]runtime.Object{}, results: map[*client.Kind]error{}}
	for _, k := range kinds {
		m.objects[k] = map[string]runtime.Object{}
	}
	return m
}

// Listing implements client.Follower.
func (*mirror) Listing(*client.Kind) {}

// Listed implements client.Follower.
func (m *mirror) Listed(k *client.Kind, objects []runtime.Object, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, repeated := m.results[k]
	m.results[k] = err
	if !repeated && len(m.results) == len(m.objects) {
		close(m.answered)
	}
	if err != nil {
		return
	}
	clear(m.objects[k])
	for _, obj := range objects {
		m.store(k, obj)
	}
}

// Changed implements client.Follower.
func (m *mirror) Changed(k *client.Kind, e watch.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.Type == watch.Deleted {
		delete(m.objects[k], e.Object.(metav1.Object).GetName())
	} else {
		m.store(k, e.Object)
	}
}

func (m *mirror) store(k *client.Kind, obj runtime.Object) {
	metadata := obj.(metav1.Object)
	metadata.SetManagedFields(nil)
	m.objects[k][metadata.GetName()] = obj
}

func (m *mirror) workspace() *problem.Workspace {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := problem.NewWorkspace()
	for k, objects := range m.objects {
		w.AddError(k, m.results[k])
		for _, obj := range objects {
			w.Add(obj)
		}
	}
	return w
}
