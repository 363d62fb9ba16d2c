package units

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Size is a flag for the size of a memory or a disk.
type Size struct{ resource.Quantity }

// Set implements pflag.Value with ParseSize.
func (s *Size) Set(text string) error { return set(&s.Quantity, ParseSize, text) }

// Type implements pflag.Value.
func (*Size) Type() string { return "size" }

// Cores is a flag for a number of cores.
type Cores struct{ resource.Quantity }

// Set implements pflag.Value with ParseCores.
func (c *Cores) Set(text string) error { return set(&c.Quantity, ParseCores, text) }

// Type implements pflag.Value.
func (*Cores) Type() string { return "cores" }

// Bandwidth is a flag for a rate in bytes per second.
type Bandwidth struct{ resource.Quantity }

// Set implements pflag.Value with ParseBandwidth.
func (b *Bandwidth) Set(text string) error { return set(&b.Quantity, ParseBandwidth, text) }

// Type implements pflag.Value.
func (*Bandwidth) Type() string { return "rate" }

// Duration is a flag for a duration.
type Duration struct{ time.Duration }

// Set implements pflag.Value with ParseDuration.
func (d *Duration) Set(text string) error { return set(&d.Duration, ParseDuration, text) }

// String implements pflag.Value. It returns "0" for zero, so that the help omits that default.
func (d *Duration) String() string {
	if d.Duration == 0 {
		return "0"
	}
	return FormatDuration(d.Duration)
}

// Type implements pflag.Value.
func (*Duration) Type() string { return "duration" }

// set stores the parsed text. It leaves the target unchanged if the text is invalid.
func set[T any](target *T, parse func(string) (T, error), text string) error {
	value, err := parse(text)
	if err == nil {
		*target = value
	}
	return err
}

// Lenient makes existing duration and quantity flags accept the spellings of this package. For a
// command, it also covers all subcommands, so call it after you add them.
//
// A quantity flag counts cores if its name contains "cpu", and is a size otherwise. A duration flag
// accepts a negative value only if its help contains the word "negative".
func Lenient[T *cobra.Command | *pflag.FlagSet](target T) {
	switch target := any(target).(type) {
	case *pflag.FlagSet:
		target.VisitAll(upgrade)
	case *cobra.Command:
		Lenient(target.Flags())
		Lenient(target.PersistentFlags())
		for _, sub := range target.Commands() {
			Lenient(sub)
		}
	}
}

func upgrade(flag *pflag.Flag) {
	switch value := flag.Value.(type) {
	case *Duration, *lenientValue:
	case *resource.QuantityValue:
		var parser pflag.Value = &Size{}
		if strings.Contains(flag.Name, "cpu") {
			parser = &Cores{}
		}
		flag.Value = &lenientValue{value, func(text string) (string, error) {
			err := parser.Set(text)
			return parser.String(), err
		}}
	default:
		if value.Type() != "duration" {
			return
		}
		signed := strings.Contains(strings.ToLower(flag.Usage), "negative")
		flag.Value = &lenientValue{value, func(text string) (string, error) {
			if text == flag.NoOptDefVal && text != "" { // It can be a word.
				return text, nil
			}
			if rest, negative := strings.CutPrefix(text, "-"); negative && signed {
				d, err := ParseDuration(rest)
				return (-d).String(), err
			}
			d, err := ParseDuration(text)
			return d.String(), err
		}}
		// The help omits the default "0s" only for pflag's own duration type.
		if flag.DefValue == "0s" {
			flag.DefValue = "0"
		}
	}
}

// lenientValue translates text into the syntax of the flag that it wraps.
type lenientValue struct {
	pflag.Value
	translate func(string) (string, error)
}

// Set implements pflag.Value.
func (v *lenientValue) Set(text string) error {
	text, err := v.translate(text)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}
