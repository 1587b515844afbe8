package control

import (
	"context"

	"dfs/cluster/admin"
)

// clusterStatusJSONAPI says how the cluster is, and what its peers do.
type clusterStatusJSONAPI struct {
	policy *schedulingPolicyHandler
	daemon *admin.Client
}

func (s clusterStatusJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{"STATUS": s.status}
}

func (s clusterStatusJSONAPI) status(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	doc, err := s.policy.runQueue(ctx, struct{}{})
	if err != nil {
		return nil, err
	}
	answer := map[string]any{
		"type":       "STATUS",
		"peer":       s.policy.log.Self(),
		"address":    f.conn.addr,
		"health":     "unknown",
		"discipline": doc.Discipline,
		"pending":    doc.Pending,
		"running":    doc.Running,
		"peers":      doc.Peers,
	}

	statusCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if status, err := s.daemon.Status(statusCtx); err == nil {
		answer["health"] = status.Cluster.Health
	}
	return answer, nil
}
