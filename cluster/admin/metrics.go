package admin

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metricsCollector passes the peer's metrics, and some values of its status, to Prometheus. It is an unchecked
// collector, because the peer's metrics determine which series exist.
type metricsCollector struct{ server *Server }

func (metricsCollector) Describe(chan<- *prometheus.Desc) {}

func (c metricsCollector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	metrics := c.server.node.Metrics()
	if status, err := c.server.status(ctx); err == nil {
		metrics = append(metrics, statusMetrics(status)...)
	}
	metrics = append(metrics, Metric{
		Name:  "dfs_uptime_seconds",
		Help:  "Time since this daemon started.",
		Value: time.Since(c.server.startTime).Seconds(),
	})

	for _, m := range metrics {
		names := make([]string, len(m.Labels))
		values := make([]string, len(m.Labels))
		for i, l := range m.Labels {
			names[i] = l.Name
			values[i] = l.Value
		}

		kind := prometheus.GaugeValue
		if m.Counter {
			kind = prometheus.CounterValue
		}

		desc := prometheus.NewDesc(m.Name, m.Help, names, nil)
		pm, err := prometheus.NewConstMetric(desc, kind, m.Value, values...)
		if m.Times != nil {
			pm, err = prometheus.NewConstHistogram(desc, m.Times.Count, m.Times.Sum, m.Times.Upto, values...)
		}
		if err != nil {
			c.server.opts.Log.Warn("metric left out", "name", m.Name, "err", err)
			continue
		}
		out <- pm
	}
}

func statusMetrics(status Status) []Metric {
	metrics := []Metric{
		{Name: "dfs_ready", Help: "1 while this mount serves reads and writes.", Value: boolToFloat(status.Self.Ready)},
		{
			Name:  "dfs_healthy",
			Help:  "1 while the cluster is healthy in this peer's view.",
			Value: boolToFloat(status.Cluster.Health == Healthy),
		},
		{
			Name:  "dfs_extents_below_target",
			Help:  "Extents that lack a copy, a machine or a zone.",
			Value: float64(status.Repair.ExtentsBelowTarget),
		},
		{
			Name:  "dfs_bytes_below_target",
			Help:  "Bytes that lack a copy, a machine or a zone.",
			Value: float64(status.Repair.BytesBelowTarget),
		},
		{
			Name:  "dfs_unreadable_bytes",
			Help:  "Bytes that no peer can supply now.",
			Value: float64(status.Repair.UnreadableBytes),
		},
		{
			Name:  "dfs_pending_bytes",
			Help:  "Dirty bytes on this peer, not yet placed.",
			Value: float64(status.PendingBytes),
		},
	}

	for _, p := range status.Peers {
		labels := PeerLabels(p.ID, p.Name, MetricLabel{"peer", p.ID}, MetricLabel{"name", p.Name})
		if p.Far != nil {
			metrics = append(metrics, Metric{
				Name:   "dfs_peer_behind_bytes",
				Labels: labels,
				Value:  float64(p.Far.BehindBytes),
				Help:   "Bytes that wait for a peer with --copy-later.",
			})
		}
		if p.Optional() { // alerts on the usual series must not fire for it
			metrics = append(metrics, Metric{
				Name:   "dfs_no_store_peer_alive",
				Labels: labels,
				Value:  boolToFloat(p.State == "alive"),
				Help:   "dfs_peer_alive for a peer that neither stores nor votes.",
			})
			continue
		}
		metrics = append(metrics,
			Metric{
				Name:   "dfs_peer_alive",
				Help:   "1 while the peer is alive in this peer's view.",
				Labels: labels,
				Value:  boolToFloat(p.State == "alive"),
			},
			Metric{
				Name:   "dfs_peer_stored_bytes",
				Help:   "Bytes of extents the peer keeps.",
				Labels: labels,
				Value:  float64(p.StoredBytes),
			},
			Metric{
				Name:   "dfs_peer_capacity_bytes",
				Help:   "Bytes the peer offers.",
				Labels: labels,
				Value:  float64(p.CapacityBytes),
			},
			Metric{
				Name:   "dfs_peer_latency_seconds",
				Help:   "Mean time of a block write to the peer.",
				Labels: labels,
				Value:  float64(p.LatencyNS) / 1e9,
			})
	}

	return append(metrics, backupMetrics(status.Backups)...)
}

// PeerLabels returns the labels of a series about a peer: its own, and two by which all such series join. The label
// "peer" cannot serve for that, because some released series have an id in it, and others a name.
func PeerLabels(id, name string, own ...MetricLabel) []MetricLabel {
	return append(own, MetricLabel{"peer_id", id}, MetricLabel{"peer_name", name})
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
