package v1alpha1

// Power returns the contract's powerState, restartToken and onPowerOff. If the contract has data,
// onPowerOff defaults to Stop.
func (c *Contract) Power() AwardPower {
	power := AwardPower{c.PowerState, c.RestartToken, c.OnPowerOff}
	if c.Data != nil && power.OnPowerOff == "" {
		power.OnPowerOff = PowerOffStop
	}
	return power.withoutDefaults()
}

// Power returns the spec's powerState, restartToken and onPowerOff.
func (s *ComputeContractSpec) Power() AwardPower {
	return AwardPower{s.PowerState, s.RestartToken, s.OnPowerOff}.withoutDefaults()
}

// SetPower sets the spec's powerState, restartToken and onPowerOff.
func (s *ComputeContractSpec) SetPower(p AwardPower) {
	s.PowerState, s.RestartToken, s.OnPowerOff = p.PowerState, p.RestartToken, p.OnPowerOff
}

// withoutDefaults clears explicit default values, so that equivalent requests are equal.
func (p AwardPower) withoutDefaults() AwardPower {
	if p.PowerState == PowerRunning {
		p.PowerState = ""
	}
	if p.OnPowerOff == PowerOffRelease {
		p.OnPowerOff = ""
	}
	return p
}
