package devpds

import (
	"context"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
)

// publish performs three steps in order. First it persists a change and its events. Then it calls
// the given function, which applies the change in memory. Finally it notifies the subscribers.
func (s *Server) publish(ctx context.Context, c change, messages []firehose.Message, visible func()) error {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	last, _, _ := s.log.State()
	now := s.clock.Now()
	for i, m := range messages {
		seq := last + uint64(i) + 1
		frame, err := m(int64(seq), firehose.FormatTime(now))
		if err != nil {
			return err
		}
		c.events = append(c.events, firehose.Event{Seq: seq, At: now, Frame: frame})
	}
	if err := s.store.apply(c); err != nil {
		klog.FromContext(ctx).Error(err, "Embedded PDS could not write")
		return internalError()
	}
	visible()
	s.log.Append(c.events)
	if !s.config.Memory && last/forgetEvery != (last+uint64(len(messages)))/forgetEvery {
		if err := s.forgetOld(); err != nil {
			klog.FromContext(ctx).Error(err, "Embedded PDS could not drop old events")
		}
	}
	return nil
}

// forgetEvery is how many events are published between one call of forgetOld and the next.
const forgetEvery = 1024

// forgetOld drops the events that are older than the back-fill window.
func (s *Server) forgetOld() error {
	last, forgotten, _ := s.log.State()
	first, found, err := s.log.FirstSince(forgotten, s.clock.Now().Add(-s.config.Backfill))
	if err != nil {
		return err
	}
	through := last
	if found {
		through = first.Seq - 1
	}
	if through <= forgotten {
		return nil
	}
	if err := s.store.apply(change{forget: through}); err != nil {
		return err
	}
	s.log.Forget(through)
	return nil
}
