// Package control is the server in the sidecar (dfsplane). It answers requests about tasks, and about the objects that
// programs share: processes, keys and values, queues, semaphores, the bank of resources, simulated memories and the
// wait-for graph. It has two interfaces. dfsctl uses HTTP with JSON on a unix socket (see Client). Other programs use
// the JSON protocol on TCP (see Gate).
//
// A Service stores nothing. The shared state lives in the daemon (package plane), and the Service reaches it through a
// link.Daemon. That interface can propose an op, read the state and report changes. The Service adds three things:
//
//   - Waiting. A topic names a part of the state, such as one task. A request that waits for the task's end reads the
//     state again whenever the daemon reports a change of that topic (type topics).
//   - Sessions. A client holds permits, messages and resources under a session, which expires unless it is renewed. The
//     Service renews the session of a local process while the process lives, and closes the session when the process
//     ends (type sessions). A restarted Service finds these sessions in the state and goes on renewing them.
//   - Retries. After a time-out, the Service does not know whether its op has reached the log. If applying the op twice
//     is harmless, the Service proposes it again (planeLog.proposeUntilKnown).
//
// A verb is a kind of request, such as "task/submit". One type serves each group of verbs: keys, semaphores, queues,
// bank, memories, deadlocks, processes, schedule and quotas. Service assembles these types. Four more types serve the
// verbs for tasks: submitter creates tasks, outputs returns their output, feeder delivers their standard input, and
// tasks does the rest, such as listing and cancelling.
//
// # The JSON protocol
//
// A Gate serves clients in any language on TCP (dfsd up --plane HOST:PORT, port 9000 by default). docs/json-protocol.md
// describes the protocol, and package sched/client is a client for it. A connection passes through these parts:
//
//   - auth.go identifies the client by its TLS certificate or by its token.
//   - inbox reads the client's messages, in frames or as text.
//   - fields reads the fields of a message. Each group of messages is a type in a file messages_*.go.
//   - callerTable finds the caller, which is the owner of whatever the message acquires. If the message has the field
//     "process", the caller is that named process. Otherwise the caller is the connection.
//
// Each caller has a session, and loses its permits and messages when the session ends. The session of an unnamed caller
// ends with its connection. A named process may connect anew for each message, so its session ends a minute after its
// last connection.
//
// A connection can break between the grant of a permit and the answer, so that the client never learns of the permit.
// Therefore the Gate gives a permit or a received queue message back if it cannot write the answer.
package control
