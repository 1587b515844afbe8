package suspend

import (
	"context"
	"os"

	"github.com/godbus/dbus/v5"

	"dfs/net/fault"
)

const (
	logind  = "org.freedesktop.login1"
	manager = logind + ".Manager"
	signal  = "PrepareForSleep"
)

// Watch tells s of suspensions until ctx ends. It asks systemd-logind over the system's D-Bus. It returns
// fault.Unsupported on machines without one of them.
func Watch(ctx context.Context, s SleepWakeListener) error {
	if err := watch(ctx, s); ctx.Err() == nil {
		return err
	}
	return nil // the end of ctx closes the connection, which is no failure
}

func watch(ctx context.Context, s SleepWakeListener) error {
	bus, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return fault.WrapKind("D-Bus", fault.Unsupported, err)
	}
	defer bus.Close()

	logindObject := bus.Object(logind, "/org/freedesktop/login1")
	signals := make(chan *dbus.Signal, 8) // a machine that falls asleep and wakes sends two
	bus.Signal(signals)
	if err := bus.AddMatchSignalContext(ctx, dbus.WithMatchInterface(manager),
		dbus.WithMatchMember(signal)); err != nil {
		return fault.WrapKind("logind", fault.Unsupported, err)
	}

	lock, err := takeDelayLock(ctx, logindObject)
	if err != nil {
		return err
	}
	defer func() { lock.Close() }()

	for {
		select {
		case <-ctx.Done():
			return nil
		case sig, open := <-signals:
			if !open {
				return fault.New("D-Bus", fault.Closed, "the connection has ended")
			}
			if len(sig.Body) != 1 || sig.Name != manager+"."+signal || !fromLogind(ctx, bus, sig) {
				continue
			}

			if sleeping, _ := sig.Body[0].(bool); sleeping {
				s.Sleep(ctx)
				lock.Close() // the machine may fall asleep
				continue
			}

			s.Wake()
			lock.Close()
			if lock, err = takeDelayLock(ctx, logindObject); err != nil {
				return err
			}
		}
	}
}

// fromLogind reports whether logind has sent a signal. Every user may send one with the same name, and could thereby
// make the calls of other users fail.
func fromLogind(ctx context.Context, bus *dbus.Conn, sig *dbus.Signal) bool {
	var owner string
	err := bus.BusObject().CallWithContext(ctx, "org.freedesktop.DBus.GetNameOwner", 0, logind).Store(&owner)
	return err == nil && owner == sig.Sender
}

// takeDelayLock takes a lock of logind. It is held until the file is closed, and delays suspensions for some seconds at
// most. NetworkScript knows it by its name.
func takeDelayLock(ctx context.Context, logind dbus.BusObject) (*os.File, error) {
	var fd dbus.UnixFD
	err := logind.CallWithContext(ctx, manager+".Inhibit", 0, "sleep", "dfs", "save files and tell the other machines",
		"delay").Store(&fd)
	if err != nil {
		return nil, fault.WrapKind("logind", fault.Unsupported, err)
	}
	return os.NewFile(uintptr(fd), "sleep lock"), nil
}
