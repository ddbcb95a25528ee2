package webhook

import "time"

// GenerateCredentials lets tests fill the Secret.
func GenerateCredentials(host string, now time.Time) (map[string][]byte, error) {
	return generateCredentials(host, now)
}
