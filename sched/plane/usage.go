package plane

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The keys of the daily totals, since level.Level28. A day is counted from 1970 in UTC.
//
//	03 'u' day owner    type dailyUsage
//	03 'y' day          the number of these records
//	03 'r' session      the time of the last renewal of a session that runs tasks
const (
	keyUsage    = 'u'
	keyUsageDay = 'y'
	keyRenewed  = 'r'
)

const (
	// UsageDays is the number of days before today whose totals are kept.
	UsageDays = 400
	// OtherOwners stands for the owners that exceed usageOwnersMax on a day.
	OtherOwners = "(others)"

	usageOwnersMax = 1_000
	dayLength      = int64(24 * time.Hour)
)

// Usage is the sum of an owner's attempts in a period.
type Usage struct {
	Owner string
	Login string // as in Spec, of the newest attempt that has one
	Tasks uint64
	CPU   uint64 // microseconds, multiplied by the allocated CPUs
	GPU   uint64 // microseconds, multiplied by the allocated GPUs
}

func (u *Usage) fields(f *wire.FieldCodec) {
	wire.String(f, &u.Owner, OwnerMax)
	wire.String(f, &u.Login, NameMax)
	wire.Uints(f, &u.Tasks, &u.CPU, &u.GPU)
}

func (u *Usage) add(other Usage) {
	if other.Login != "" {
		u.Login = other.Login
	}
	u.Tasks += other.Tasks
	u.CPU += other.CPU
	u.GPU += other.GPU
}

// dailyUsage is the Usage of one day. Its Tasks are those whose first attempt began on that day.
type dailyUsage struct {
	Usage
	Continued uint64 // attempts that were running when the day began

	day uint64 // not stored
}

func (d *dailyUsage) fields(f *wire.FieldCodec) {
	d.Usage.fields(f)
	wire.Uints(f, &d.Continued)
}

// attemptSpan is the time for which an attempt has had its resources.
type attemptSpan struct {
	end, length int64
	cpuTime     int64 // if not 0, it counts in place of the allocated CPUs
}

// splitByDay returns the usage of the newest attempt of t for each day of the span.
func (s attemptSpan) splitByDay(t *Task) (days []dailyUsage) {
	end := min(max(s.end, 0), math.MaxInt64-dayLength)
	length := min(max(s.length, 0), UsageDays*dayLength, end)
	needs := t.Needs()

	for from := end - length; len(days) == 0 || from < end; {
		to := min((from/dayLength+1)*dayLength, end)
		micros := uint64(time.Duration(to - from).Microseconds())
		d := dailyUsage{day: uint64(from / dayLength)}
		d.Usage = Usage{Owner: t.Owner, Login: t.Login, CPU: micros * needs.CPUs, GPU: micros * needs.GPUs}
		if s.cpuTime > 0 && length > 0 {
			high, low := bits.Mul64(uint64(time.Duration(s.cpuTime).Microseconds()), uint64(to-from))
			d.CPU, _ = bits.Div64(high, low, uint64(length))
		}

		if len(days) > 0 {
			d.Continued = 1
		} else if t.Attempt == 1 {
			d.Tasks = 1
		}
		days = append(days, d)
		from = to
	}
	return days
}

// recordFinishedUsage adds an attempt whose Ending t has. With time slices, more attempts run than there are CPUs, so
// only the CPU time that the attempt has used counts.
func (m *stateMutator) recordFinishedUsage(schedule *Schedule, t *Task) {
	span := attemptSpan{end: m.opCtx.Time, length: t.Ran}
	if schedule.TimeSliced() {
		span.cpuTime = max(t.Used, 1)
	}
	m.recordUsage(t, span)
}

// recordLostUsage adds the running attempt of t up to the last renewal of its session. The loss itself may be recorded
// days later, if the whole cluster was off.
func (m *stateMutator) recordLostUsage(t *Task) {
	var renewed countRecord
	m.load(key(keyRenewed, t.Session), &renewed)
	end := max(int64(renewed), t.Started)
	m.recordUsage(t, attemptSpan{end: end, length: end - t.Started})
}

// recordRenewal notes that the attempts of a session still run.
func (m *stateMutator) recordRenewal(s *Session) {
	if s.runsTasks() && m.hasLevel(level.Level28) {
		m.save(key(keyRenewed, s.ID), new(countRecord(m.opCtx.Time)))
	}
}

// deleteRenewal is called when a session has ended, and has lost its attempts.
func (m *stateMutator) deleteRenewal(s *Session) {
	if s.runsTasks() && m.hasLevel(level.Level28) {
		m.delete(key(keyRenewed, s.ID))
	}
}

func (s *Session) runsTasks() bool { return strings.HasPrefix(s.Home, WorkerHome("")) }

func (m *stateMutator) recordUsage(t *Task, span attemptSpan) {
	if !m.hasLevel(level.Level28) {
		return
	}

	hasGrown := false
	for _, d := range span.splitByDay(t) {
		hasGrown = m.addDailyUsage(d) || hasGrown
	}
	if hasGrown {
		m.pruneUsage()
	}
}

// addDailyUsage adds d to the total of its day and owner, and reports whether that record is new.
func (m *stateMutator) addDailyUsage(d dailyUsage) (isNew bool) {
	total := dailyUsage{Usage: Usage{Owner: d.Owner}}
	isNew = !m.load(key(keyUsage, d.day, d.Owner), &total)
	if isNew {
		var owners countRecord
		m.load(key(keyUsageDay, d.day), &owners)
		if owners >= usageOwnersMax && d.Owner != OtherOwners {
			d.Owner = OtherOwners
			d.Login = ""
			return m.addDailyUsage(d)
		}
		m.save(key(keyUsageDay, d.day), new(owners+1))
	}

	total.add(d.Usage)
	total.Continued += d.Continued
	m.save(key(keyUsage, d.day, d.Owner), &total)
	return isNew
}

// pruneUsage removes the oldest days above the limit. It counts the days that have totals and reads no clock, so a peer
// whose clock is years ahead erases nothing. A call may remove more records than an attempt can add, but not all.
func (m *stateMutator) pruneUsage() {
	const daysKept = UsageDays + 1 // with today
	days, _ := m.scanKeys(key(keyUsageDay), nil, 2*daysKept)
	for removed := 0; len(days) > daysKept && removed < daysKept; days = days[1:] {
		records, _ := m.scanKeys(key(keyUsage, trailingID(days[0])), nil, usageOwnersMax+1)
		for _, k := range records {
			m.delete(k)
		}
		m.delete(days[0])
		removed += len(records)
	}
}

// Usage returns the usage of each owner from the beginning of the day of since, sorted by owner. Running attempts count
// until now. Both times are UTC nanoseconds. The error is fault.Unsupported if the cluster keeps no totals yet.
func (v View) Usage(since, now int64) ([]Usage, error) {
	current, err := state.NewView(v.reader).Level()
	if err != nil {
		return nil, err
	}
	if current < level.Level28 {
		return nil, fault.Advise(fault.New("task stats", fault.Unsupported,
			"the cluster records usage only once all peers run a newer dfs"), "dfsctl status")
	}

	totals := usageTotals{firstDay: uint64(max(since, 0) / dayLength), byOwner: map[string]Usage{}}
	if err := v.addStoredUsage(&totals); err != nil {
		return nil, err
	}

	attempts, err := v.Attempts()
	if err != nil {
		return nil, err
	}
	for _, a := range attempts {
		t, err := v.Task(a.ID)
		if err != nil {
			return nil, err
		}
		for _, d := range (attemptSpan{end: now, length: now - t.Started}).splitByDay(&t) {
			totals.add(d)
		}
	}

	var usage []Usage
	for _, owner := range slices.Sorted(maps.Keys(totals.byOwner)) {
		usage = append(usage, totals.byOwner[owner])
	}
	return usage, nil
}

func (v View) addStoredUsage(totals *usageTotals) error {
	prefix := key(keyUsage)
	var decodeErr error
	err := v.reader.Scan(prefix, key(keyUsage, totals.firstDay), func(k, b []byte) bool {
		d := dailyUsage{day: binary.BigEndian.Uint64(k[len(prefix):])}
		decodeErr = fault.WrapKind("plane read", fault.Corrupt, decode(b, &d))
		totals.add(d)
		return decodeErr == nil
	})
	return cmp.Or(err, decodeErr)
}

// usageTotals sums up the days from firstDay on.
type usageTotals struct {
	firstDay uint64
	byOwner  map[string]Usage
}

func (u *usageTotals) add(d dailyUsage) {
	if d.day < u.firstDay {
		return
	}
	if d.day == u.firstDay {
		d.Tasks += d.Continued
	}

	total := u.byOwner[d.Owner]
	total.Owner = d.Owner
	total.add(d.Usage)
	u.byOwner[d.Owner] = total
}
