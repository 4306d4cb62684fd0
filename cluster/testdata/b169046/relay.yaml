# The settings with which release b169046 wrote history/ and gave the answers in responses.json.
topics: {events: 8}
access:
  secret: the secret of a test fixture, which protects nothing
  public: [scores/*, quotes, chat, ended, erased]
