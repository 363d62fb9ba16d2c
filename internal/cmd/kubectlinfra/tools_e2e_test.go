//go:build e2e

package kubectlinfra

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const playbook = `- hosts: all
  gather_facts: false
  tasks:
  - copy: {content: "{{ inventory_hostname }}\n", dest: "~/from-ansible", mode: "0600"}
`

func TestRsyncAndAnsible(t *testing.T) {
	p, w := startWeb(t)
	p.create(t, "mail", v1alpha1.Contract{Name: "a", State: v1alpha1.ContractRequested}, v1alpha1.Contract{Name: "b", State: v1alpha1.ContractRequested})
	p.run(t, "wait", "mail", "--for=contract/a=Deployed", "--for=contract/b=Deployed", "--timeout=2m")

	t.Run("rsync", func(t *testing.T) {
		w.write(t, "site/a b/index.html", "hello\n")
		assert.Equal(t, "hello\n", w.run(t, `rsync -rt site/ app@front.web.infra:site/; rsync -rt app@front.web.infra:site/ copy/; cat "copy/a b/index.html"`))
	})
	t.Run("Ansible", func(t *testing.T) {
		w.write(t, "inventory", "front.web.infra ansible_user=app\na.mail.infra\nb.mail.infra\n[all:vars]\nansible_python_interpreter=/usr/bin/python3\n")
		w.write(t, "playbook.yaml", playbook)
		// The test chooses the directory for Ansible's SSH control sockets, because the path of a
		// Unix socket must be short. The shared SSH connections need no cleanup, because they close
		// when the guests stop.
		r := w.do(t.Context(), `ANSIBLE_SSH_CONTROL_PATH_DIR="$1" ansible-playbook --forks=3 -i inventory playbook.yaml`, t.TempDir())
		assert.Zero(t, r.code, r.out+r.err)
		assert.Equal(t, "front.web.infra\na.mail.infra\nb.mail.infra\n",
			w.run(t, "for host in app@front.web.infra a.mail.infra b.mail.infra; do ssh $host cat from-ansible; done"))
	})
}
