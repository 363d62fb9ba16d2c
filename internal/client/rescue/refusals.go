package rescue

import (
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const changeServersAdvice = `If they run on another machine, two installations must never serve one contract. To change servers without losing a write:
  1. On the earlier machine, run "kubectl infra stop NAME" for each guest, which takes a last backup.
  2. There, run "sudo systemctl disable --now infra-apiserver", or in a cluster, scale the API server and the controllers to zero.
  3. Here, run this command again, and then "kubectl infra start NAME" for each guest.`

// explainRunning adds the remedies for guests that have outlived their offer. The offer may be nil.
func explainRunning(running *recoverplan.RunningError, offer *Offer) error {
	rebuild := `create the ComputeOffer again, run "kubectl infra rebuild --offer NAME"`
	if offer != nil {
		rebuild = `run "kubectl infra rebuild --offer ` + offer.Name + `"`
	}
	return fmt.Errorf("%w.\nIf the guests run on this machine or in this cluster, %s, and then repeat this command.\n%s", running, rebuild, changeServersAdvice)
}

// requireNames returns an error if the plan is empty only because the backups belong to another account.
func (p *Plan) requireNames() error {
	var names []string
	for i := range p.Items {
		item := &p.Items[i]
		if !item.State.LeftOut() && !item.Unrelated() {
			return nil
		}
		if item.State == recoverplan.OtherAccount {
			names = append(names, printable.ShellQuote(Name(item)))
		}
	}
	if len(names) == 0 || len(p.Steps) > 0 {
		return nil
	}
	return fmt.Errorf("another account has rented the guests of these backups, so this one cannot tell which of them were deleted or still run.\n"+
		"Name the guests that you want back, and keep your flags: kubectl infra recover %s", printable.Line(strings.Join(names, " ")))
}
