package sink

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/leodido/go-syslog/v4/rfc5424"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

const (
	// authpriv is the syslog facility for security messages.
	authpriv = 10
	// maxSyslog is the default message size limit of receivers, in bytes. Longer alerts are sent without their details.
	maxSyslog = 8 << 10
	// syslogHeaderRoom is the part of maxSyslog that is reserved for the header.
	syslogHeaderRoom = 512
)

// syslogSeverities maps to the severities of RFC 5424: critical, error, warning, notice.
var syslogSeverities = map[alert.Severity]uint8{alert.Critical: 2, alert.High: 3, alert.Medium: 4, alert.Low: 5}

// syslogSink sends RFC 5424 messages, either as datagrams to a unix socket or over UDP (RFC 5426),
// or as a stream over TCP (RFC 6587) or TLS (RFC 5425).
type syslogSink struct {
	cfg  Config
	conn *syslogConn // nil while not connected
}

func (s *syslogSink) Deliver(ctx context.Context, m *Message) error {
	line, err := m.syslog(s.cfg.Format)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if s.conn != nil && s.conn.ended() { // the receiver was restarted
		_ = s.Close()
	}
	if s.conn == nil {
		if s.conn, err = dialSyslog(ctx, &s.cfg); err != nil {
			return err
		}
	}
	if err := s.conn.send(ctx, line); err != nil {
		_ = s.Close()
		return err
	}
	return nil
}

func (s *syslogSink) Close() error {
	if s.conn == nil {
		return nil
	}
	err := s.conn.close()
	s.conn = nil
	return err
}

// syslog formats a message as an RFC 5424 header followed by the alert as JSON.
func (m *Message) syslog(format string) (string, error) {
	body, _, err := m.encode(format)
	if err == nil && len(body) > maxSyslog-syslogHeaderRoom && m.Details != nil {
		short := *m
		short.Details = nil
		body, _, err = short.encode(format)
	}
	if err != nil {
		return "", err
	}
	out := &rfc5424.SyslogMessage{}
	out.SetPriority(authpriv*8 + syslogSeverities[m.Severity])
	out.SetVersion(1)
	out.SetTimestamp(m.Time.UTC().Format("2006-01-02T15:04:05.000000Z07:00"))
	out.SetHostname(m.Node)
	out.SetAppname("bulkheadd")
	out.SetProcID(strconv.Itoa(os.Getpid()))
	out.SetMsgID(string(m.Kind))
	out.SetMessage(string(body))
	return out.String()
}
