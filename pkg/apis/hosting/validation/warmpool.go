package validation

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/validation"
)

func validateWarmPool(spec *hosting.ComputeOfferSpec, path *field.Path) field.ErrorList {
	if n := len(spec.WarmPool); n > MaxWarmPoolEntries {
		return field.ErrorList{field.TooMany(path, n, MaxWarmPoolEntries)}
	}
	var errs field.ErrorList
	for i, w := range spec.WarmPool {
		at := path.Index(i)
		if w.Guests < 1 || w.Guests > MaxWarmGuests {
			errs = append(errs, field.Invalid(at.Child("guests"), w.Guests, fmt.Sprintf("must be 1 to %d: specify such a number, or remove the entry", MaxWarmGuests)))
		}
		if w.Image != "" && !slices.ContainsFunc(spec.Images, func(i hosting.OfferedImage) bool { return i.Name == w.Image }) {
			errs = append(errs, field.Invalid(at.Child("image"), shorten(w.Image), "the offer has no such image: use a name from images, or omit it for the first image"))
		}
		errs = append(errs, validateWarmSize(cmp.Or(w.Size, &hosting.GuestSize{}), spec.LargestGuest, at.Child("size"))...)
	}
	return errs
}

// validateWarmSize rejects a size that no request can have. largest may be nil.
func validateWarmSize(size, largest *hosting.GuestSize, path *field.Path) field.ErrorList {
	errs := validation.ValidateResources(size.CPU, size.Memory, size.Storage, path)
	if largest == nil {
		return errs
	}
	check := func(name string, value *resource.Quantity, byDefault string, limit *resource.Quantity) {
		if value = cmp.Or(value, new(resource.MustParse(byDefault))); limit != nil && value.Cmp(*limit) > 0 {
			errs = append(errs, field.Invalid(path.Child(name), value.String(), fmt.Sprintf("exceeds largestGuest.%s, so no request can use it: specify at most %s", name, limit)))
		}
	}
	// The defaults are those of package guestsize.
	check("cpu", size.CPU, "1", largest.CPU)
	check("memory", size.Memory, "1Gi", largest.Memory)
	check("storage", size.Storage, "10Gi", largest.Storage)
	return errs
}

func validateWarmPoolStatus(s *hosting.WarmPoolStatus, path *field.Path) field.ErrorList {
	if s == nil {
		return nil
	}
	return slices.Concat(
		validateText(s.Host, MaxName, path.Child("host")),
		validateNotNegative(int64(s.Desired), path.Child("desired")),
		validateNotNegative(int64(s.Ready), path.Child("ready")),
	)
}
