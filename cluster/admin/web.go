package admin

import (
	"crypto/subtle"
	_ "embed"
	"encoding/json"
	"html/template"
	"net/http"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

//go:embed dashboard.html
var dashboardText string

var dashboard = template.Must(template.New("dashboard").Funcs(template.FuncMap{
	"bytes": cluster.FormatBytes,
	"ms":    func(ns int64) string { return (time.Duration(ns)).Round(10 * time.Microsecond).String() },
}).Parse(dashboardText))

// webHandler serves the pages that any user of this machine may see.
func (s *Server) webHandler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), &metricsCollector{s})
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /health", s.handleHealth)
	mux.HandleFunc("GET /{$}", s.handlePage)
	return s.requireAuth(mux)
}

func (s *Server) handlePage(w http.ResponseWriter, r *http.Request) {
	status, err := s.status(r.Context())
	if err != nil {
		http.Error(w, fault.Text(err), http.StatusServiceUnavailable)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Refresh", "2")
	if err := dashboard.Execute(w, status); err != nil {
		s.opts.Log.Debug("dashboard", "err", err)
	}
}

// handleHealth answers 200 while reads and writes work here, even if the cluster is degraded, and 503 otherwise.
func (s *Server) handleHealth(w http.ResponseWriter, r *http.Request) {
	status, err := s.status(r.Context())
	doc := map[string]any{
		"schema": Schema,
		"health": status.Cluster.Health,
		"reason": status.Cluster.Reason,
		"ready":  status.Self.Ready,
	}
	code := http.StatusOK
	if err != nil || !status.Self.Ready || status.Cluster.Health == Unavailable {
		code = http.StatusServiceUnavailable
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(doc)
}

// requireAuth refuses foreign requests, and clients of other machines without the password.
func (s *Server) requireAuth(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code, why := CheckForeign(r, s.opts.HTTP); code != 0 {
			http.Error(w, why, code)
			return
		}
		if !FromLoopback(r) && !s.hasKey(r) {
			w.Header().Set("WWW-Authenticate", `Basic realm="dfs"`)
			http.Error(w, "password needed", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (s *Server) hasKey(r *http.Request) bool {
	_, key, ok := r.BasicAuth()
	return ok && s.opts.Key != "" && subtle.ConstantTimeCompare([]byte(key), []byte(s.opts.Key)) == 1
}
