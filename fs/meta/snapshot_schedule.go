package meta

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dfs/net/fault"
	"dfs/net/wire"
)

// SchedulePeriod is an interval at which a schedule takes snapshots. The numbers are stored.
type SchedulePeriod int

const (
	Hourly SchedulePeriod = iota
	Daily
	Weekly
	Monthly
	periodCount
)

var periodNames = [periodCount]string{"hourly", "daily", "weekly", "monthly"}

// Limits of schedules. They are part of the format.
const (
	RetentionMax = 1000 // snapshots of one SchedulePeriod
	SchedulesMax = 1024 // schedules of a drive
)

// SnapshotRetention says, for each SchedulePeriod, for how many of the last such periods a snapshot is kept. The zero
// value means no schedule.
type SnapshotRetention [periodCount]uint32

// String returns r as ParseRetention reads it.
func (r SnapshotRetention) String() string {
	var parts []string
	for p, n := range r {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%s=%d", periodNames[p], n))
		}
	}
	if parts == nil {
		return "off"
	}
	return strings.Join(parts, ",")
}

// ParseRetention reads "hourly=24,daily=7" or "off". Case and spaces do not matter. The error is fault.Invalid.
func ParseRetention(text string) (r SnapshotRetention, err error) {
	words := strings.Fields(strings.NewReplacer(",", " ", "=", " = ").Replace(strings.ToLower(text)))
	if slices.Equal(words, []string{"off"}) {
		return r, nil
	}

	var seen [periodCount]bool
	for first := true; first || len(words) > 0; first, words = false, words[3:] {
		if len(words) < 3 || words[1] != "=" {
			return SnapshotRetention{}, fault.New("schedule", fault.Invalid,
				"%q does not say how many snapshots to keep, as in hourly=24,daily=7", text)
		}

		p := slices.Index(periodNames[:], words[0])
		n, err := strconv.ParseUint(words[2], 10, 32)
		switch {
		case p < 0:
			return SnapshotRetention{}, fault.New("schedule", fault.Invalid, "%q is none of %s", words[0],
				strings.Join(periodNames[:], ", "))
		case err != nil || n > RetentionMax:
			return SnapshotRetention{}, fault.New("schedule", fault.Invalid, "%q is no number from 0 to %d", words[2],
				RetentionMax)
		case seen[p]:
			return SnapshotRetention{}, fault.New("schedule", fault.Invalid, "%s is given twice", words[0])
		}
		r[p] = uint32(n)
		seen[p] = true
	}
	return r, nil
}

// SnapshotSchedule makes the leader take snapshots of a directory, and says how many it keeps. As an op it replaces the
// schedule of Dir. With a zero Keep it removes the schedule, even if Dir is gone.
//
// Errors: those of TakeSnapshot for Dir, Invalid (more than RetentionMax), TooBig (the drive has SchedulesMax).
type SnapshotSchedule struct {
	Dir  Ino
	Path string // of Dir when the schedule was set
	Time Time   // when the schedule was set, or the end of a period whose snapshot a person has removed
	Keep SnapshotRetention
	// Yields lets a full drive delete the scheduled snapshots of Dir, except the newest. Since level.OnlyCopy.
	Yields bool `json:",omitempty"`
}

var whenFullPattern = regexp.MustCompile(`(?:^|[\s,])when-full\s*=\s*([^\s,]*)`)

// ParseSchedule reads a SnapshotRetention, and an optional "when-full=delete" or "when-full=keep". The error is
// fault.Invalid.
func ParseSchedule(text string) (s SnapshotSchedule, err error) {
	lower := strings.ToLower(text)
	if found := whenFullPattern.FindAllStringSubmatch(lower, 2); found != nil {
		s.Yields = found[0][1] == "delete"
		if len(found) > 1 || (!s.Yields && found[0][1] != "keep") {
			return SnapshotSchedule{}, fault.New("schedule", fault.Invalid, "when-full is either keep or delete")
		}
		text = whenFullPattern.ReplaceAllString(lower, "")
	}

	s.Keep, err = ParseRetention(text)
	switch {
	case err != nil:
		return SnapshotSchedule{}, err
	case s.Yields && s.Keep == SnapshotRetention{}:
		return SnapshotSchedule{}, fault.New("schedule", fault.Invalid,
			"when-full needs snapshots to keep, as in hourly=24,when-full=delete")
	}
	return s, nil
}

// Text returns s as ParseSchedule reads it.
func (s SnapshotSchedule) Text() string {
	if s.Yields {
		return s.Keep.String() + ",when-full=delete"
	}
	return s.Keep.String()
}

func (SnapshotSchedule) kind() *opDescriptor { return snapshotScheduleOp }

var snapshotScheduleOp = registerOp(opSpec[SnapshotSchedule]{
	number:   75,
	name:     "schedule snapshots",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *SnapshotSchedule) { o.fields(f) },
	apply:    withoutResult((*opApplier).setSnapshotSchedule),
})

func (s *SnapshotSchedule) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.Dir)
	wire.String(f, &s.Path, pathMax)
	wire.Ints(f, &s.Time)
	for p := range s.Keep {
		wire.Uint32s(f, &s.Keep[p])
	}
	if f.More(s.Yields) {
		wire.Bools(f, &s.Yields)
	}
}

func scheduleKey(dir Ino) []byte { return appendUint64(keyPrefix('N'), uint64(dir)) }

func (a *opApplier) setSnapshotSchedule(op SnapshotSchedule) error {
	if op.Keep == (SnapshotRetention{}) {
		return a.tx.Delete(scheduleKey(op.Dir))
	}
	if _, err := a.requireSnapshotRoot(op.Dir); err != nil {
		return err
	}

	schedules, err := readSchedules(a.tx)
	switch {
	case err != nil:
		return err
	case slices.Max(op.Keep[:]) > RetentionMax:
		return fault.New("schedule", fault.Invalid, "%v keeps too many", op.Keep)
	case len(schedules) >= SchedulesMax && !slices.ContainsFunc(schedules, func(s SnapshotSchedule) bool {
		return s.Dir == op.Dir
	}):
		return fault.New("schedule", fault.TooBig, "the drive has %d schedules", len(schedules))
	}
	return a.tx.Set(scheduleKey(op.Dir), wire.AppendFields(nil, op.fields))
}

func readSchedules(r stateReader) (all []SnapshotSchedule, err error) {
	err = scan(r, keyPrefix('N'), nil, func(_, b []byte) (more bool, err error) {
		var s SnapshotSchedule
		err = wrapCorrupt("schedule", wire.ReadFields(b, s.fields))
		all = append(all, s)
		return true, err
	})
	return all, err
}

// Schedules returns the schedules of the drive, also those of directories that are gone.
func (v *StateView) Schedules() ([]SnapshotSchedule, error) { return readSchedules(v.r) }
