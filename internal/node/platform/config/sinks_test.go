package config

import (
	"fmt"
	"strings"
	"testing"
)

// TestSinkConfig compares whole sentences.
func TestSinkConfig(t *testing.T) {
	for text, want := range map[string]string{
		"sinks:\n- syslog: tcp://logs:601\n  severity: high\n- {webhook: 'https://x/y', format: ocsf, secretFile: /s}\n": "",
		"sinks: {syslog: x}\n":                                  "f:1:8: sinks: want a list",
		"sinks: [syslog]\n":                                     "f:1:9: sinks: want a mapping such as {syslog: unix:///dev/log}",
		"sinks:\n- severity: high\n":                            "f:2:3: sinks: want one of syslog, webhook, alertmanager, otlp",
		"sinks:\n- syslog: unix:///dev/log\n  otlp: http://x\n": "f:3:3: sinks: syslog and otlp in one item; use a separate item for each",
		"sinks:\n- syslog: unix:///dev/log\n  severity: bad\n":  `f:3:13: sinks.severity: "bad": want low, medium, high or critical`,
		"sinks:\n- syslog: unix:///dev/log\n  flows: true\n":    "f:3:10: sinks.flows: supported only for otlp, and for a webhook without a format",
		"sinks:\n- slack: x\n":                                  "f:2:3: sinks.slack: unknown key; valid keys are alertmanager, caFile, certFile, flows, format, framing, headersFile, keyFile, otlp, secretFile, severity, syslog, tokenFile, webhook",
		"sinks:\n- syslog: logs:514\n":                          "f:2:11: sinks.syslog: want a URL that begins with unix://, udp://, tcp://, tls://",
		"sinks:\n- alertmanager: http://127.0.0.1:9093\n- alertmanager: http://127.0.0.1:9093\n": "f:3:3: sinks: this alertmanager is given twice",
	} {
		c, err := Parse("f", []byte(text))
		if got := strings.TrimPrefix(fmt.Sprint(err), "<nil>"); got != want || want == "" && len(c.Sinks) != 2 {
			t.Errorf("%s: %s\nwant %s", text, got, want)
		}
	}
}
