// Package control is the server in the sidecar (dfsplane). It answers requests about tasks, and about the objects that
// programs share: processes, keys and values, queues, semaphores, the bank of resources and simulated memories. It also
// shows which clients wait for each other, so that deadlocks can be found. Clients reach the server in two ways. dfsctl
// uses HTTP with JSON on a unix socket (see Client). Other programs use the JSON protocol on TCP (see Gate).
//
// The server's main type is Service. The shared state is not in the Service, but in the daemon (package plane). The
// Service reaches the daemon through the interface link.State, with which it proposes ops, reads the state and learns
// of changes. The Service adds three things:
//
//   - Waiting. A topic names a part of the state, such as one task. The daemon reports which topics have
//     changed. So a request that waits for a task's end sleeps until that task's topic changes, and then reads the
//     task again (type topicWatcher).
//   - Sessions. A client holds semaphore permits, received queue messages and resources under a session, which must
//     be renewed regularly. If the client is a process on this machine, the Service renews the session while the
//     process lives, and closes it when the process ends (type sessionRenewer). A restarted Service finds these
//     sessions in the state and goes on renewing them.
//   - Retries. After a time-out, the Service does not know whether its op has reached the log. If applying the op twice
//     is harmless, the Service proposes it again (stateClient.proposeUntilKnown).
//
// A verb is the name of a kind of request, such as "task/submit". Each group of verbs is served by one type. These
// types are called kvHandler, semaphoreHandler, queueHandler and so on, and Service
// assembles them. The verbs for tasks are divided among four more types. The type taskSubmitter creates tasks, the type
// outputHandler returns their output, and stdinFeeder delivers their standard input. The type taskHandler does the
// rest, such as listing and cancelling. The members of a task group reach some of these verbs on another socket
// (members.go).
//
// # The JSON protocol
//
// A Gate serves clients in any language on TCP (dfsd up --plane HOST:PORT, port 9000 by default). docs/json-protocol.md
// describes the protocol, and package sched/client is a client for it. The Gate is in gate*.go and messages*.go. A
// connection passes through these parts:
//
//   - gate_auth.go identifies the client by its TLS certificate or by its token.
//   - The type jsonRequestStreamReader divides the bytes from the client into messages.
//   - The type jsonRequestFieldReader decodes the fields of a message. The files messages_*.go handle the messages,
//     group by group.
//   - The type clientSessionTable finds the message's caller. The caller will own the permits and other things that the
//     message acquires. If the message has the field "process", the caller is the process with that name. Otherwise
//     the connection itself is the caller.
//
// Each caller has a session, and loses its permits and received queue messages when the session ends. If the caller is
// a connection, the session ends with that connection. A named process may connect anew for each message, so its
// session ends only a minute after its last connection has closed.
//
// A connection can break after a permit was granted, but before the answer was sent. The client would then hold a
// permit without knowing it. Therefore the Gate gives the permit back if it cannot write the answer. It does the same
// with a message that was received from a queue.
package control
