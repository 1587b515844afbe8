package control

import (
	"context"
	"maps"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

// jsonRequestHandlerFunc answers one type of message of the JSON protocol.
type jsonRequestHandlerFunc func(context.Context, *jsonRequestFieldReader) (map[string]any, error)

// protocolUser is the user whose quota counts everything that clients of the JSON protocol submit and set.
const protocolUser = plane.ProtocolOwner

// IsFromProtocol reports whether a client of the JSON protocol has submitted t, or an ancestor of t.
func IsFromProtocol(t *plane.Task) bool { return t.Owner == protocolUser }

// newJSONRequestHandlers returns the messages of the package comment by their type.
func newJSONRequestHandlers(
	s *Service, dataDir string, tokenOptional bool, mount func() string,
) map[string]jsonRequestHandlerFunc {
	daemon := admin.NewClient(dataDir)
	handlers := map[string]jsonRequestHandlerFunc{}
	for _, group := range []interface {
		handlers() map[string]jsonRequestHandlerFunc
	}{
		&taskJSONAPI{
			log:       s.log,
			submitter: s.submitter,
			tasks:     s.tasks,
			outputs:   s.outputs,
			nameIndex: taskNameIndex{tasks: s.tasks},
		},
		keyValueJSONAPI{s.log}, fileReadWriteJSONAPI{mount, admin.ForGuest(daemon), tokenOptional},
		processTableJSONAPI{s.processes}, clusterStatusJSONAPI{s.schedule, daemon},
		bankersAlgorithmJSONAPI{s.log, s.bank, s.deadlocks}, simulatedMemoryJSONAPI{s.log, s.memories},
		messageQueueJSONAPI{s.log, s.queues},
		semaphoreJSONAPI{s.log, s.semaphores}, externalProcessJSONAPI{s.log, s.keys},
	} {
		maps.Copy(handlers, group.handlers())
	}
	return handlers
}
