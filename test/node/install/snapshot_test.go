//go:build e2e

package install

import (
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// restoreSnapshot backs up and restores etcd with the commands in docs/operations.md. The Infra hello must exist.
func (n *node) restoreSnapshot() {
	const page, kubectl = "operations.md", "kubectl -n " + namespace
	dir, infras := n.TempDir(), n.infra.SocialwebV1alpha1().Infras()
	n.shell(dir, "trap 'kill $!' EXIT\n"+n.docs(page, "umask 077")) // The trap stops the port forwarding.
	later, err := infras.Create(n.Context(), &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: "later"}, Spec: v1alpha1.InfraSpec{Private: new(true)},
	}, metav1.CreateOptions{})
	require.NoError(n, err)

	n.shell(dir, n.docs(page, kubectl+" scale deployment/infra-apiserver --replicas=0"))
	forEtcd := strings.NewReplacer("infra-backups", "data-infra-apiserver-etcd-0", "debian:13", "localhost/guest:node")
	n.shell(dir, forEtcd.Replace(n.docs("reference/cluster.md", kubectl+" apply -f - <<EOF\napiVersion: v1\nkind: Pod")))
	n.shell(dir, n.docs(page, kubectl+" exec copy"))
	n.shell(dir, n.docs(page, kubectl+" scale statefulset/infra-apiserver-etcd --replicas=1"))

	var restored *v1alpha1.InfraList
	testwait.Until(n, "the API to respond", func() error {
		restored, err = infras.List(n.Context(), metav1.ListOptions{})
		return err
	})
	require.Len(n, restored.Items, 1)
	require.Equal(n, "hello", restored.Items[0].Name)
	require.Greater(n, n.revision(restored.ResourceVersion), n.revision(later.ResourceVersion))
}

func (n *node) revision(resourceVersion string) int {
	n.Helper()
	revision, err := strconv.Atoi(resourceVersion)
	require.NoError(n, err)
	return revision
}
