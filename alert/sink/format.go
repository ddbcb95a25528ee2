package sink

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/cloudevents/sdk-go/v2/event"
)

// Payload formats of the syslog and webhook sinks.
const (
	FormatAlert       = "alert"       // as in the alert log
	FormatCloudEvents = "cloudevents" // the alert as the data of a CloudEvent
	FormatOCSF        = "ocsf"        // a Detection Finding of the Open Cybersecurity Schema Framework
	FormatSlack       = "slack"       // a text for Slack's incoming webhooks
)

// Formats lists all payload formats.
var Formats = []string{FormatAlert, FormatCloudEvents, FormatOCSF, FormatSlack}

// encode returns the message in the given format, and its content type.
func (m *Message) encode(format string) (body []byte, contentType string, err error) {
	switch format {
	case FormatCloudEvents:
		e := event.New()
		e.SetID(m.ID)
		e.SetSource("/bulkhead/nodes/" + m.Node)
		e.SetType("dev.bulkhead.alert." + string(m.Kind))
		e.SetSubject(m.Client.Service)
		e.SetTime(m.Time)
		err = e.SetData(event.ApplicationJSON, m.Alert)
		if err == nil {
			body, err = json.Marshal(e)
		}
		return body, event.ApplicationCloudEventsJSON, err
	case FormatOCSF:
		body, err = json.Marshal(m.ocsf())
	case FormatSlack:
		body, err = json.Marshal(map[string]any{"text": m.slackText(), "mrkdwn": false, "unfurl_links": false})
	default:
		body, err = json.Marshal(m.Alert)
	}
	return body, event.ApplicationJSON, err
}

func (m *Message) title() string { return cmp.Or(m.Title, string(m.Kind)) }

// slackEscaper keeps text that a workload chose from becoming a mention or a disguised link.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

func (m *Message) slackText() string {
	body := strings.TrimSpace(m.Reason + "\n" + m.Advice)
	text := fmt.Sprintf("[%s] %s\n%s\nAlert %s (%s) on node %s", m.Severity, m.title(), body, m.Alert.ID, m.Kind, m.Node)
	return slackEscaper.Replace(text)
}
