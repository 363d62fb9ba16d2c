package problem

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const accountPrefix = "atprotorepo/"

// The notifier sets these conditions on an AtprotoRepo while a delivery fails. Each is also its own reason.
const (
	ConditionNotifyFailed = "NotifyFailed"
	ConditionPingFailed   = "PingFailed"
)

// ConditionStoreAlmostFull is set on the AtprotoRepo of an installation whose embedded store nears its quota. It is also its own reason.
const ConditionStoreAlmostFull = "StoreAlmostFull"

func ofAccount(repo *v1alpha1.AtprotoRepo, now time.Time) []Problem {
	s, conditions := Subject{Object: accountPrefix + repo.Name, Kind: view.AtprotoRepos.Name, Name: repo.Name}, repo.Status.Conditions
	guests := s.firstMatch(orphanRules, conditions, now)
	if repo.Status.Access == v1alpha1.AccessReadWrite && repo.Spec.Execution != v1alpha1.ExecutionObserveOnly {
		guests = cmp.Or(guests, s.firstMatch(executorRules, conditions, now))
	}
	nameRules := followedNameRules
	if repo.Spec.Default {
		nameRules = ownNameRules
	}
	return found(s.firstMatch(loginRules, conditions, now), guests, s.firstMatch(nameRules, conditions, now),
		s.firstMatch(notifyRules, conditions, now), s.firstMatch(pingRules, conditions, now), s.firstMatch(storeRules, conditions, now))
}

// GuestsAreElsewhere reports whether only another installation of an account has guests, as after the loss of a machine.
func (w *Workspace) GuestsAreElsewhere() bool {
	return len(w.Contracts) == 0 && slices.ContainsFunc(w.Repos, func(r v1alpha1.AtprotoRepo) bool {
		return meta.IsStatusConditionFalse(r.Status.Conditions, v1alpha1.ConditionOrphans)
	})
}

// lacksAccount reports whether a workspace has neither an account nor a contract that would report its absence.
func (w *Workspace) lacksAccount() bool {
	return len(w.Repos) == 0 && len(w.Contracts) == 0 && w.Unread[view.AtprotoRepos] == nil && !w.Partial
}
