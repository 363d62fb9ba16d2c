package storage

import (
	"context"
	"slices"
	"strings"
	"sync"
)

// Split returns a Backend for the repositories of two locations, which are named INFRA/CONTRACT. A repository that has
// snapshots in earlier stays there, and all others are in current. While earlier is unavailable, so is every repository.
// The Backend remembers each choice, so use it for only one task.
func Split(earlier, current Backend) Backend { return &split{earlier: earlier, current: current} }

type split struct {
	earlier, current Backend
	chosen           sync.Map // repository → Backend
}

// with calls use with the location of a file.
func (s *split) with(ctx context.Context, name string, use func(Backend) error) error {
	parts := strings.Split(name, "/")
	repository := strings.Join(parts[:min(len(parts), 2)], "/")
	location, ok := s.chosen.Load(repository)
	if !ok {
		snapshots, err := s.earlier.List(ctx, repository+"/snapshots")
		if err != nil {
			return err
		}
		if location = s.current; len(snapshots) > 0 {
			location = s.earlier
		}
		location, _ = s.chosen.LoadOrStore(repository, location)
	}
	return use(location.(Backend))
}

func (s *split) Save(ctx context.Context, name string, data []byte) error {
	return s.with(ctx, name, func(b Backend) error { return b.Save(ctx, name, data) })
}

func (s *split) Create(ctx context.Context, name string, data []byte) error {
	return s.with(ctx, name, func(b Backend) error { return b.Create(ctx, name, data) })
}

func (s *split) Remove(ctx context.Context, name string) error {
	return s.with(ctx, name, func(b Backend) error { return b.Remove(ctx, name) })
}

func (s *split) Load(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = s.with(ctx, name, func(b Backend) error {
		data, err = b.Load(ctx, name, offset, length)
		return err
	})
	return data, err
}

// withAll calls use with each location that can have files below dir. The repositories of one Infra can be in both.
func (s *split) withAll(ctx context.Context, dir string, use func(Backend) error) error {
	if strings.Contains(dir, "/") {
		return s.with(ctx, dir, use)
	}
	if err := use(s.earlier); err != nil {
		return err
	}
	return use(s.current)
}

func (s *split) List(ctx context.Context, dir string) (files []File, err error) {
	err = s.withAll(ctx, dir, func(b Backend) error {
		found, err := b.List(ctx, dir)
		files = append(files, found...)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(files, func(a, b File) bool { return a.Name == b.Name }), nil
}

func (s *split) Children(ctx context.Context, dir string) (names []string, err error) {
	err = s.withAll(ctx, dir, func(b Backend) error {
		found, err := b.Children(ctx, dir)
		names = append(names, found...)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
