package units

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	durationForm = "a duration such as 90s, 30m, 1h30m or 2d"
	secondsForm  = "a number of seconds, or " + durationForm

	day = 24 * time.Hour
)

// durationUnits lists the spellings of each unit in lowercase.
var durationUnits = map[time.Duration][]string{
	time.Nanosecond:  {"ns"},
	time.Microsecond: {"us", "µs", "μs"},
	time.Millisecond: {"ms", "msec", "millisecond", "milliseconds"},
	time.Second:      {"s", "sec", "secs", "second", "seconds"},
	time.Minute:      {"m", "min", "mins", "minute", "minutes"},
	time.Hour:        {"h", "hr", "hrs", "hour", "hours"},
	day:              {"d", "day", "days"},
	7 * day:          {"w", "wk", "wks", "week", "weeks"},
}

var (
	calendarUnit = regexp.MustCompile(`^(?i:mo|mon|mos|mth|months?|y|yrs?|years?)$`)
	// leadingUnit matches a unit and the separator before the next number.
	leadingUnit = regexp.MustCompile(`^(\pL*)(?:,? and |, | )?`)
)

// ParseDuration parses a duration such as 90s, 1h30m, 2d, 1w, "2 days" or "1h 30m". A day has 24
// hours. Only 0 may omit the unit.
func ParseDuration(text string) (time.Duration, error) {
	d, err := parseDuration(text, 0)
	return d, withForm(err, durationForm)
}

// ParseSeconds parses a setting whose name ends in "Seconds". It accepts a duration or a number
// without a unit.
func ParseSeconds(text string) (int32, error) {
	d, err := parseDuration(text, time.Second)
	switch {
	case err != nil:
	case d%time.Second != 0:
		err = errors.New("must be a whole number of seconds")
	case d > math.MaxInt32*time.Second:
		err = errTooLarge
	default:
		return int32(d / time.Second), nil
	}
	return 0, withForm(err, secondsForm)
}

// parseDuration adds up the terms of a duration. A single number without a unit is multiplied by
// bareUnit. If bareUnit is zero, that number must be 0.
func parseDuration(text string, bareUnit time.Duration) (time.Duration, error) {
	text, err := Clean(text)
	if err != nil {
		return 0, err
	}
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	total := new(big.Rat)
	for rest, first := text, true; rest != ""; first = false {
		var number *big.Rat
		if number, rest, err = cutNumber(rest); errors.Is(err, errNoNumber) && !first {
			return 0, errors.New("must contain only numbers and their units")
		} else if err != nil {
			return 0, err
		}
		unit := bareUnit
		if !first || rest != "" || bareUnit == 0 && number.Sign() != 0 {
			match := leadingUnit.FindStringSubmatch(rest)
			if unit, err = durationUnit(match[1]); err != nil {
				return 0, err
			}
			rest = rest[len(match[0]):]
		}
		total.Add(total, number.Mul(number, big.NewRat(int64(unit), 1)))
	}
	nanoseconds, err := scale(total, 1)
	return time.Duration(nanoseconds), err
}

func durationUnit(name string) (time.Duration, error) {
	switch {
	case name == "":
		return 0, errors.New("each number requires a unit")
	case name == "M":
		return 0, errors.New("the unit M can mean minutes or months")
	case calendarUnit.MatchString(name):
		return 0, errors.New("months and years vary in length")
	}
	for unit, spellings := range durationUnits {
		if slices.Contains(spellings, strings.ToLower(name)) {
			return unit, nil
		}
	}
	return 0, unknownUnit(name)
}

// FormatDuration formats a duration exactly and omits the parts that are zero, as in 45s, 1h30m or
// 2d. Round the duration first to get a shorter text.
func FormatDuration(d time.Duration) string {
	if d <= 0 {
		return d.String()
	}
	var text strings.Builder
	for _, unit := range []time.Duration{day, time.Hour, time.Minute} {
		if d >= unit {
			fmt.Fprintf(&text, "%d%s", int64(d/unit), durationUnits[unit][0])
			d %= unit
		}
	}
	if d > 0 {
		text.WriteString(d.String())
	}
	return text.String()
}
