package link

// MeasureVerb asks another sidecar for the CPU time and memory of its running tasks. It changes nothing.
const MeasureVerb = SidecarVerb + "measure"
