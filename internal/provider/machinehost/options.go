package machinehost

import (
	"errors"
	"fmt"
	"math"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// Options contains the settings that confine each machine, as a user specifies them.
type Options struct {
	// These fields set the Config fields of the same names.
	FirstUID             int
	Reach, Deny          []string
	NestedVirtualization bool
	// The remaining fields set the machine.Limits fields of the same names.
	Connections              int
	Bandwidth, DiskBandwidth units.Bandwidth
	DiskOperations           int64
	BlockedPorts             []int
}

// DefaultOptions returns options that suit untrusted guests.
func DefaultOptions() Options {
	d := DefaultLimits()
	o := Options{FirstUID: DefaultFirstUID, Connections: d.Connections, DiskOperations: d.DiskOperations}
	o.Bandwidth.Quantity = *resource.NewQuantity(d.Bandwidth, resource.DecimalSI)
	o.DiskBandwidth.Quantity = *resource.NewQuantity(d.DiskBandwidth, resource.DecimalSI)
	for _, port := range d.BlockedPorts {
		o.BlockedPorts = append(o.BlockedPorts, int(port))
	}
	return o
}

// ApplyTo validates the options and copies them to c. For the errors, nameOf translates a setting
// such as "blocked-ports" to the user's flag or key.
func (o *Options) ApplyTo(c *Config, nameOf func(setting string) string) error {
	c.FirstUID, c.NestedVirtualization = o.FirstUID, o.NestedVirtualization
	c.Limits = machine.Limits{Connections: o.Connections, Bandwidth: o.Bandwidth.Value(), DiskBandwidth: o.DiskBandwidth.Value(), DiskOperations: o.DiskOperations}
	var errs []error
	check := func(setting string, value, least, most int64) {
		if value != 0 && (value < least || value > most) {
			errs = append(errs, fmt.Errorf("%s %d: must be from %d to %d, or 0 to disable it", nameOf(setting), value, least, most))
		}
	}
	checkRate := func(setting string, value, least int64) {
		if value != 0 && (value < least || value > 1e12) {
			errs = append(errs, fmt.Errorf("%s %s/s: must be from %dkB/s to 1TB/s, or 0 to disable it", nameOf(setting), units.FormatSize(value), least/1000))
		}
	}
	check("first-uid", int64(o.FirstUID), 1000, math.MaxInt32-math.MaxUint16)
	check("max-connections", int64(o.Connections), 4, 1e6)
	checkRate("bandwidth", c.Limits.Bandwidth, 1e4)
	checkRate("disk-bandwidth", c.Limits.DiskBandwidth, 1e5)
	check("disk-iops", o.DiskOperations, 1, 1e9)
	for _, port := range o.BlockedPorts {
		check("blocked-ports", int64(port), 1, math.MaxUint16)
		c.Limits.BlockedPorts = append(c.Limits.BlockedPorts, uint16(port))
	}
	var err error
	if c.Reach, err = ParseReach(o.Reach); err != nil {
		errs = append(errs, fmt.Errorf("%s %w", nameOf("reach"), err))
	}
	if c.Deny, err = ParseDeny(o.Deny); err != nil {
		errs = append(errs, fmt.Errorf("%s %w", nameOf("deny"), err))
	}
	return errors.Join(errs...)
}
