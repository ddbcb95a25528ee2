package gossip

import "strings"

// legacyCode parses the error of a response from a release up to v0.4.0, which has no code.
func legacyCode(text string) errorCode {
	if strings.HasPrefix(text, ErrUnknownQuestion.Error()) {
		return codeUnknownQuestion
	}
	return codeFailed
}
