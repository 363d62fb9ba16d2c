package validation

import (
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// validateStates checks status.states. It accepts unknown states, which a newer controller can write.
func validateStates(states []v1alpha1.GuestStatus, path *field.Path) field.ErrorList {
	if len(states) > MaxContractStatuses {
		return field.ErrorList{field.TooMany(path, len(states), MaxContractStatuses)}
	}
	var errs field.ErrorList
	for i, s := range states {
		at := path.Index(i)
		errs = append(errs, validateLabel(s.Contract, at.Child("contract"))...)
		errs = append(errs, validateLength(string(s.State), MaxMessage, at.Child("state"))...)
		errs = append(errs, validateLength(s.Reason, MaxMessage, at.Child("reason"))...)
		errs = append(errs, validateLength(s.Message, MaxMessage, at.Child("message"))...)
		errs = append(errs, validateLength(s.Price, MaxMessage, at.Child("price"))...)
		errs = append(errs, validateLength(s.Doubt, MaxMessage, at.Child("doubt"))...)
		errs = append(errs, validateLength(s.Obstacle, MaxMessage, at.Child("obstacle"))...)
		errs = append(errs, validateLength(string(s.Verdict), MaxMessage, at.Child("verdict"))...)
		errs = append(errs, validateLength(s.Cause, MaxMessage, at.Child("cause"))...)
		errs = append(errs, validateLength(string(s.Step), MaxMessage, at.Child("step"))...)
		if s.BackupProblem != nil {
			errs = append(errs, validateLength(s.BackupProblem.Reason, MaxMessage, at.Child("backupProblem", "reason"))...)
			errs = append(errs, validateLength(s.BackupProblem.Message, MaxMessage, at.Child("backupProblem", "message"))...)
		}
		if s.Move != nil {
			errs = append(errs, validateLength(s.Move.Reason, MaxMessage, at.Child("move", "reason"))...)
			errs = append(errs, validateLength(s.Move.Message, MaxMessage, at.Child("move", "message"))...)
		}
	}
	return errs
}

func validateLosses(losses []v1alpha1.GuestLoss, path *field.Path) field.ErrorList {
	if len(losses) > MaxContracts {
		return field.ErrorList{field.TooMany(path, len(losses), MaxContracts)}
	}
	var errs field.ErrorList
	for i, loss := range losses {
		at := path.Index(i)
		errs = append(errs, validateLabel(loss.Contract, at.Child("contract"))...)
		errs = append(errs, validateLength(loss.Award, MaxHolder, at.Child("award"))...)
		errs = append(errs, validateLength(loss.Reason, MaxMessage, at.Child("reason"))...)
		errs = append(errs, validateOptionalID(loss.Backup, at.Child("backup"))...)
	}
	return errs
}
