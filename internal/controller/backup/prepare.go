package backup

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// prepare runs the script of data.prepare in a new guest, and waits for its end. It takes no lock, so
// the old guest of a move keeps its backups meanwhile.
func (p *pass) prepare(ctx context.Context) error {
	if p.c.Spec.Prepare == "" || p.data().Prepared {
		return nil
	}
	g, err := p.login(ctx)
	if err != nil {
		return err
	}
	if p.memory.failures == 0 { // A retry keeps showing the failure.
		p.set(v1alpha1.ConditionRestored, metav1.ConditionFalse, v1alpha1.ReasonRestoring, "data.prepare is running; `kubectl infra logs cc/"+p.c.Name+"` shows its output")
	}
	if err := p.confirm(ctx); err != nil {
		return err
	}
	secret, err := p.secretForPrepare(ctx)
	if err != nil {
		return err
	}
	result, err := g.Prepare(ctx, p.c.Spec.Prepare, secret)
	if err != nil {
		return err
	}
	if result.State != guest.Prepared {
		return p.prepareFailed(result.Message)
	}
	p.data().Prepared = true
	return nil
}

// prepareFailed describes the failure of the script. In a local guest, even a correct script can fail.
func (p *pass) prepareFailed(cause string) *problem {
	advice := "correct the script in data.prepare"
	if compute.Local(p.c) {
		advice = "use a container or a virtual machine if the script installs packages"
	}
	return problemf(v1alpha1.ReasonPrepareFailed, "%.600s; see `kubectl infra logs cc/%s`, and %s", cause, p.c.Name, advice)
}

// secretForPrepare returns the Secret that the script receives, or nil. The spec names a Secret only if its
// recipient is approved, and the script is part of that recipient.
func (p *pass) secretForPrepare(ctx context.Context) (map[string][]byte, error) {
	ref := p.c.Spec.SecretsRef
	if ref == nil || p.Secrets == nil || !guest.WantsSecrets(p.c.Spec.Prepare) {
		return nil, nil
	}
	secret, err := p.Secrets.Secret(ctx, p.key.Workspace, *ref)
	if err != nil {
		return nil, problemf(v1alpha1.ReasonSecretMissing, "data.prepare waits for its Secret: %.600s", err.Error())
	}
	return secret, nil
}
