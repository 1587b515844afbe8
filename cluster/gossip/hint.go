package gossip

import (
	"math"
	"net"
	"net/netip"
	"slices"
	"time"

	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// PeerSelfReport is a peer's description of itself.
type PeerSelfReport struct {
	Addr     string        // its current address, HOST:PORT; at most 128 bytes
	Version  string        // version of its program; at most 64 bytes
	Stored   int64         // bytes of extents
	Capacity int64         // bytes it may store
	Reserve  int64         // bytes that it keeps free
	Load     float64       // runnable work per core, in thousandths
	Errors   float64       // share of failed requests to its own store, 0 to 1, in thousandths
	Latency  time.Duration // moving average of writes to its own store
	Synced   uint64        // unused; it keeps its place in the encoding
	Bad      uint64        // rotten or missing replicas in its store that are not repaired yet
	Damaged  uint64        // those of Bad with a block of which no good replica is left anywhere
	Free     int64         // bytes free on the disk of its log and state; 0: unknown
	Trouble  string        // its problem, in words; "" if none. At most 100 bytes
	NoLeader bool          // it cannot reach the leader. A change is sent at once
	Misses   uint64        // members that answer others but not this peer
	Work     TaskCapacity  // reported by its sidecar; zero: it has none that takes tasks
	Level    uint32        // highest format level it supports; 0: its version has no levels, which is level.First

	// its further addresses, at the port of Addr, the most promising first; the zero Addr ends them
	Others [addr.Max - 1]netip.Addr

	Secrecy cluster.Secrecy // how its disk is protected
	Stalled bool            // its disk does not answer, while others do. A change is sent at once

	Surveying  bool   // it has not yet checked that its store has all replicas since it started
	Unreadable uint64 // its share of the bytes in bad replicas that no peer can supply

	DiskTrouble string // names a disk that it goes on without. It gets the bytes that Trouble leaves of its limit

	Waits cluster.Waits

	Unverified bool // its scrub has yet to read the copies on a returned disk
	ScrubLeft  cluster.ScrubMinutesLeft

	Allowance int64 // the part of Reserve that saves may borrow
	Volumes   cluster.Volumes

	Laggard uint64 // from the leader: PeerID.Raft of a mount for which changes keep waiting; 0: none
}

// equalExceptLoad reports whether two reports differ only in load and free space.
func (r PeerSelfReport) equalExceptLoad(old PeerSelfReport) bool {
	r.Free = old.Free
	r.Capacity = old.Capacity
	r.Reserve = old.Reserve
	r.Load = old.Load
	r.Allowance = old.Allowance
	r.Volumes = old.Volumes
	r.Work.Busy = old.Work.Busy
	r.Work.Memory = old.Work.Memory
	return r == old
}

// differsLittle reports whether two reports differ only in load and free space, and by little.
func (r PeerSelfReport) differsLittle(old PeerSelfReport) bool {
	closeBytes := func(a, b int64) bool { return max(a, b)-min(a, b) <= max(0, min(a, b))/200 }
	closeLoad := func(a, b float64) bool { return max(a, b)-min(a, b) <= 0.05 }
	room := func(r PeerSelfReport) int64 { return r.Capacity - r.Reserve - r.Stored }
	closeVolume := func(a, b cluster.Volume) bool {
		return a.ID == b.ID && closeBytes(a.Room, b.Room) && closeBytes(a.Left, b.Left)
	}

	return r.equalExceptLoad(old) && closeBytes(r.Free, old.Free) && closeBytes(room(r), room(old)) &&
		closeBytes(r.Allowance, old.Allowance) && slices.EqualFunc(r.Volumes[:], old.Volumes[:], closeVolume) &&
		closeBytes(int64(r.Work.Memory), int64(old.Work.Memory)) && closeLoad(r.Load, old.Load) &&
		closeLoad(float64(r.Work.Busy)/1000, float64(old.Work.Busy)/1000)
}

// SetAddrs sets the peer's addresses, HOST:PORT, the most promising first. Of those after the first it keeps IP
// addresses with the port of the first.
func (r *PeerSelfReport) SetAddrs(addrs []string) {
	r.Addr = ""
	r.Others = [addr.Max - 1]netip.Addr{}
	if len(addrs) == 0 {
		return
	}

	r.Addr = addrs[0]
	_, port, _ := net.SplitHostPort(r.Addr)
	n := 0
	for _, a := range addrs[1:] {
		host, p, _ := net.SplitHostPort(a)
		if ip, err := netip.ParseAddr(host); err == nil && p == port && n < len(r.Others) {
			r.Others[n] = ip
			n++
		}
	}
}

// Addrs returns the peer's addresses, HOST:PORT, the most promising first.
func (r *PeerSelfReport) Addrs() []string {
	if r.Addr == "" {
		return nil
	}
	addrs := []string{r.Addr}
	_, port, _ := net.SplitHostPort(r.Addr)
	for _, ip := range r.Others {
		if ip.IsValid() {
			addrs = append(addrs, net.JoinHostPort(ip.String(), port))
		}
	}
	return addrs
}

// TaskCapacity is the capacity that a peer offers for tasks.
type TaskCapacity struct {
	Slots    uint64 // tasks that run at once
	Room     uint64 // tasks it accepts: a few more than Slots if they are short
	Busy     uint64 // thousandths of a CPU in use
	Memory   uint64 // free bytes
	Runtimes uint64 // bits defined by package sched/plane

	MemoryLimit, UsedReserved, UsedByOthers uint64 // bytes: see plane.TaskMemory
}

// PeerLivenessHint is one peer's current knowledge of a member.
type PeerLivenessHint struct {
	Seen    cluster.State  // Alive, Suspect or Dead; Dead also if it never answered
	Since   time.Time      // when Seen last changed; zero if it never did
	RTT     time.Duration  // of the last answered probe; 0: unknown
	Report  PeerSelfReport // the last one received; zero if none
	Reports uint64         // number of different reports received
}

// Limits of a report's texts. They keep an encoded report far below the 512 bytes that memberlist allows.
const (
	addrMax    = 128
	versionMax = 64
	troubleMax = 100
)

// reportFormat is the first byte of an encoded report. Later formats append fields, and earlier readers skip them.
// Fields that an earlier format lacks read as zero.
const reportFormat = 1

// fieldsMax is an upper bound of the number of fields in a report.
const fieldsMax = 60

// fields lists the fields that follow reportFormat. Writing clips the texts of r.
func (r *PeerSelfReport) fields(f *wire.FieldCodec) {
	wire.ClippedString(f, &r.Addr, addrMax)
	wire.ClippedString(f, &r.Version, versionMax)
	wire.Ints(f, &r.Stored, &r.Capacity, &r.Reserve)
	wire.Field(f, &r.Load, appendThousandths, readThousandths)
	wire.Field(f, &r.Errors, appendThousandths, readThousandths)
	wire.Ints(f, &r.Latency)
	wire.Uints(f, &r.Synced, &r.Bad, &r.Damaged)
	wire.Ints(f, &r.Free)
	wire.ClippedString(f, &r.Trouble, troubleMax)
	wire.Bools(f, &r.NoLeader)
	wire.Uints(f, &r.Misses)
	wire.Uints(f, &r.Work.Slots, &r.Work.Room, &r.Work.Busy, &r.Work.Memory, &r.Work.Runtimes)
	wire.Uint32s(f, &r.Level)
	wire.Field(f, &r.Others, appendIPs, readIPs)

	wire.AsUint(f, &r.Secrecy)
	wire.Bools(f, &r.Stalled, &r.Surveying)
	wire.Uints(f, &r.Unreadable)
	wire.String(f, &r.DiskTrouble, troubleMax)
	wire.Byte(f, &r.Waits)
	wire.Bools(f, &r.Unverified)
	wire.Ints(f, &r.ScrubLeft)
	wire.Ints(f, &r.Allowance)

	for i := range r.Volumes {
		v := &r.Volumes[i]
		wire.Uints(f, &v.ID)
		if v.ID == 0 {
			break
		}
		wire.Ints(f, &v.Room, &v.Left)
	}
	wire.Uints(f, &r.Laggard)
	wire.Uints(f, &r.Work.MemoryLimit, &r.Work.UsedReserved, &r.Work.UsedByOthers)
}

func (r PeerSelfReport) appendTo(b []byte) []byte {
	r.DiskTrouble = r.DiskTrouble[:min(len(r.DiskTrouble), max(0, troubleMax-len(r.Trouble)))]
	return wire.AppendFields(append(b, reportFormat), r.fields)
}

// encodeWithin encodes the report in at most limit bytes. If need be, it leaves out the volumes, and then further
// addresses.
func (r PeerSelfReport) encodeWithin(limit int) []byte {
	if b := r.appendTo(nil); len(b) <= limit {
		return b
	}
	r.Volumes = cluster.Volumes{}
	for i := len(r.Others) - 1; ; i-- {
		b := r.appendTo(nil)
		if len(b) <= limit {
			return b
		}
		if i < 0 {
			return nil
		}
		r.Others[i] = netip.Addr{}
	}
}

// decodeReport decodes the output of appendTo. It returns fault.Invalid for negative numbers.
func decodeReport(b []byte) (PeerSelfReport, error) {
	// a zero byte decodes as zero in every encoding
	r := wire.NewReader(append(slices.Clip(b), make([]byte, fieldsMax)...))
	format := r.Byte()
	var report PeerSelfReport
	r.Fields(report.fields)
	if err := r.Err(); err != nil {
		return PeerSelfReport{}, err
	}

	for i, v := range report.Volumes {
		report.Volumes[i] = cluster.Volume{ID: v.ID, Room: max(0, v.Room), Left: max(0, v.Left)}
	}
	if format < reportFormat || report.Free < 0 || report.Stored < 0 || report.Capacity < 0 || report.Reserve < 0 ||
		report.Allowance < 0 || report.Latency < 0 || report.Errors > 1 {
		return PeerSelfReport{}, fault.New("gossip report", fault.Invalid, "format %d: %+v", format, report)
	}
	return report, nil
}

// appendIPs appends the valid addresses, nested in one byte string.
func appendIPs(b []byte, ips [addr.Max - 1]netip.Addr) []byte {
	var nested []byte
	for _, ip := range ips {
		if ip.IsValid() {
			nested = wire.AppendBytes(nested, ip.AsSlice())
		}
	}
	return wire.AppendBytes(b, nested)
}

// readIPs is the inverse of appendIPs. A malformed or missing address is zero.
func readIPs(r *wire.Reader) (ips [addr.Max - 1]netip.Addr) {
	nested := wire.NewReader(r.Bytes(len(ips) * 17))
	for i := 0; i < len(ips) && nested.Len() > 0; i++ {
		ips[i], _ = netip.AddrFromSlice(nested.Bytes(16))
	}
	return ips
}

// appendThousandths appends f in thousandths, rounded. Negative numbers become 0.
func appendThousandths(b []byte, f float64) []byte {
	if !(f > 0) { // also true for NaN
		f = 0
	}
	return wire.AppendUint(b, uint64(min(math.Round(f*1000), 1e9)))
}

func readThousandths(r *wire.Reader) float64 { return float64(r.Uint()) / 1000 }

// Unchecked reports whether the peer may lack replicas without knowing it. The first report of a start is empty.
func (r PeerSelfReport) Unchecked() bool { return r.Surveying || r == PeerSelfReport{} }
