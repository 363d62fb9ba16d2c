package validation

import (
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// MaxRestartToken is the maximum length of restartToken, in bytes.
const MaxRestartToken = 64

// ValidatePower checks the fields powerState, restartToken and onPowerOff below path.
func ValidatePower(p socialweb.AwardPower, path *field.Path) field.ErrorList {
	errs := validateLength(p.RestartToken, MaxRestartToken, path.Child("restartToken"))
	if p.PowerState != "" {
		errs = append(errs, validateEnum(p.PowerState, []socialweb.PowerState{socialweb.PowerRunning, socialweb.PowerStopped}, path.Child("powerState"))...)
	}
	if p.OnPowerOff != "" {
		errs = append(errs, validateEnum(p.OnPowerOff, []socialweb.PowerOffPolicy{socialweb.PowerOffRelease, socialweb.PowerOffStop}, path.Child("onPowerOff"))...)
	}
	return errs
}

func validateContractPower(c *socialweb.Contract, path *field.Path) field.ErrorList {
	return ValidatePower(socialweb.AwardPower{PowerState: c.PowerState, RestartToken: c.RestartToken, OnPowerOff: c.OnPowerOff}, path)
}
