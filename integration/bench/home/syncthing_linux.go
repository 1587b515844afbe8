package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// syncthingConfig switches off everything that would contact other machines than those of the home.
const syncthingConfig = `<configuration version="36">
<folder id="home" path="%s" rescanIntervalS="3600" fsWatcherEnabled="true" fsWatcherDelayS="10">%[2]s</folder>
%[2]s
<gui enabled="false"></gui>
<options>
	<listenAddress>tcp://%[3]s:22000</listenAddress>
	<globalAnnounceEnabled>false</globalAnnounceEnabled>
	<localAnnounceEnabled>false</localAnnounceEnabled>
	<relaysEnabled>false</relaysEnabled>
	<natEnabled>false</natEnabled>
	<stunKeepaliveStartS>0</stunKeepaliveStartS>
	<urAccepted>-1</urAccepted>
	<crashReportingEnabled>false</crashReportingEnabled>
	<autoUpgradeIntervalH>0</autoUpgradeIntervalH>
</options>
</configuration>`

// startSyncthing shares one folder between the machines. Each has all files, also a laptop.
func (t *trial) startSyncthing(machines []*machine) {
	t.configureSyncthing(machines)
	for _, m := range machines {
		t.serveSyncthing(m)
	}
}

func (t *trial) configureSyncthing(machines []*machine) {
	t.connectAll(machines)
	var devices []byte
	home := func(m *machine) string { return filepath.Dir(m.mount) }
	for _, m := range machines {
		m.mount = filepath.Join(m.dataDir(t), "folder")
		t.check(os.MkdirAll(m.mount, 0o755))
		t.output(m, "syncthing", "generate", "--home", home(m), "--no-default-folder", "--skip-port-probing")
		id := strings.TrimSpace(t.output(m, "syncthing", "serve", "--home", home(m), "--device-id"))
		devices = fmt.Appendf(devices, `<device id="%s"><address>tcp://%s:22000</address></device>`, id, m.host.IP())
	}
	for _, m := range machines {
		config := fmt.Appendf(nil, syncthingConfig, m.mount, devices, m.host.IP())
		t.check(os.WriteFile(filepath.Join(home(m), "config.xml"), config, 0o600))
	}
}

func (t *trial) serveSyncthing(m *machine) {
	t.startDaemon(m, "syncthing", "serve", "--home", filepath.Dir(m.mount), "--no-browser", "--no-restart",
		"--no-upgrade")
	t.await("syncthing", func() bool { return isListening(m.host, "22000") })
}
