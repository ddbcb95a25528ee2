package webhook

// GenerateCredentials lets tests fill the Secret.
var GenerateCredentials = generateCredentials
