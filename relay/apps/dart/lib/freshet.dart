/// Follows the keyed state of a freshet relay's topics, over one WebSocket.
///
/// The rules that comments cite are those of "Writing a client" in the manual.
library;

import 'dart:async';
import 'dart:collection';
import 'dart:convert';
import 'dart:io';
import 'dart:math';

import 'src/replica.dart';

/// Connects to [relay], such as `https://relay.example`, and follows 1 to 32
/// [topics] until [Following.close].
///
/// [keys] selects up to 1,000 keys, and a trailing `*` makes a prefix. [token]
/// gets a new token whenever one is needed. [delta] asks for each value as the
/// difference from the last one. A connection without a message for [silence]
/// is replaced.
Following follow(
  String relay,
  List<String> topics, {
  Iterable<String>? keys,
  FutureOr<String> Function()? token,
  bool delta = false,
  Duration silence = const Duration(seconds: 45),
}) {
  final url = Uri.parse(relay);
  if (!(url.isScheme('http') || url.isScheme('https')) || url.host.isEmpty) {
    throw ArgumentError.value(relay, 'relay', 'must be an http or https URL');
  }
  if (topics.isEmpty) {
    throw ArgumentError.value(topics, 'topics', 'must have at least one');
  }
  if (silence <= Duration.zero) {
    throw ArgumentError.value(silence, 'silence', 'must be positive');
  }
  final replica = Replica(topics, keys?.toSet());
  return Following._(url, replica, token, delta, silence)..refresh();
}

/// The status of the connection.
enum Status {
  /// Connecting, or paused.
  waiting,

  /// Connected.
  live,

  /// All topics have ended.
  ended,

  /// The relay has rejected the request. Final, until [Following.refresh].
  refused,
}

/// An immutable map from each key of a topic to its data, as published.
class TopicState extends UnmodifiableMapView<String, String> {
  TopicState._(Topic topic, {required bool isConnected, required this.loading})
      : stale = !isConnected || topic.isSourceDown,
        partial = topic.isPartial,
        super(Map.of(topic.values));

  /// Values may be out of date: there is no connection, or the source is down.
  final bool stale;

  /// The relay has lost keys.
  final bool partial;

  /// A snapshot, or the values of added keys, are still to come.
  final bool loading;
}

/// Keeps the latest value of each key, and says when it may be wrong.
class Following {
  Following._(
    this._relay,
    this._replica,
    this._tokenFunction,
    this._delta,
    this._silence,
  );

  static const _cut = WebSocketStatus.abnormalClosure;
  static const _notifyInterval = Duration(milliseconds: 16);

  final Uri _relay;
  final Replica _replica;
  final FutureOr<String> Function()? _tokenFunction;
  final bool _delta;
  final Duration _silence;
  final _changes = StreamController<void>.broadcast();

  Status _status = Status.waiting;
  String? _detail;
  _Attempt? _attempt;
  Timer? _timer; // the watchdog of an attempt, or the wait for the next one
  Timer? _notification;
  String? _token;
  int _failures = 0; // since the last freshet.open
  bool _wasForbidden = false; // the relay's last answer was 4403
  bool _wasUnauthorized = false; // the last attempt got 4401; none opened since
  bool _isPaused = false;

  /// The status of the connection.
  Status get status => _status;

  /// Why the status is [Status.waiting] or [Status.refused], if that is known.
  String? get detail => _detail;

  bool get _isOver => _status == Status.ended || _status == Status.refused;

  /// Returns the state of a topic, by default the first.
  TopicState state([String? topic]) => TopicState._(
        _topic(topic),
        isConnected: _status == Status.live || _status == Status.ended,
        loading: !_isOver && _replica.isLoading,
      );

  /// Emits [state] at once, and after any topic or the status has changed, at
  /// most every 16 ms. It ends with [close].
  Stream<TopicState> states([String? topic]) {
    _topic(topic);
    return Stream.multi((listener) {
      listener.add(state(topic));
      final changes = _changes.stream.map((_) => state(topic));
      listener.addStream(changes).whenComplete(listener.close);
    });
  }

  /// Replaces the key filter. Added keys get their current value.
  void setKeys(Iterable<String> keys) {
    final differs = _replica.setKeys(keys.toSet());
    if (_status == Status.live) {
      _changeKeys();
    } else if (differs && _status != Status.refused) {
      _reconnect();
    }
    _changed();
  }

  /// Continues with a new token, also after [Status.refused]. Call it when the
  /// plan or the user has changed.
  void refresh() {
    _token = null;
    _wasForbidden = false;
    _reconnect();
  }

  /// Disconnects and keeps the values, as stale. Call it when the app enters
  /// the background.
  void pause() {
    _isPaused = true;
    if (!_isOver) _disconnect(Status.waiting);
  }

  /// Connects at once, unless connected or over, and catches up.
  void resume() {
    _isPaused = false;
    if (_status == Status.waiting) _reconnect();
  }

  /// Disconnects for good, and ends the streams of [states].
  void close() {
    pause();
    _notification?.cancel();
    _changes.close();
  }

  Topic _topic(String? name) {
    final topics = _replica.topics;
    return topics[name ?? topics.keys.first] ??
        (throw ArgumentError.value(name, 'topic', 'is not followed'));
  }

  void _changed() {
    if (_changes.isClosed) return;
    _notification ??= Timer(_notifyInterval, () {
      _notification = null;
      _changes.add(null);
    });
  }

  void _disconnect(Status next) {
    _timer?.cancel();
    _attempt?.abandon();
    _attempt = null;
    _replica.disconnect();
    _status = next;
    _changed();
  }

  void _reconnect([int milliseconds = 0]) {
    _disconnect(Status.waiting);
    if (_isPaused || _changes.isClosed) return;
    _timer = Timer(Duration(milliseconds: milliseconds), _connect);
  }

  /// Runs one attempt to its end. Once abandoned, it has no effect.
  Future<void> _connect() async {
    final attempt = _attempt = _Attempt();
    _watch();
    try {
      final token = _token ?? await _newToken();
      if (_attempt != attempt) return;
      _token = token;
      final socket = await attempt.open(_url(), token);
      if (_attempt != attempt) return attempt.abandon();
      await for (final text in socket) {
        if (_attempt == attempt) _receive(text as String);
      }
      if (_attempt != attempt) return;
      _closed(socket.closeCode ?? _cut, socket.closeReason ?? '');
    } catch (error) {
      if (_attempt == attempt) _closed(_cut, '$error');
    }
  }

  Future<String?> _newToken() async {
    final token = (await _tokenFunction?.call())?.trim();
    if (token == null || RegExp(r'^[!-~]+$').hasMatch(token)) return token;
    throw const FormatException('a token must be printable ASCII');
  }

  Uri _url() {
    final keys = _replica.keysParameter;
    return _relay.replace(
      scheme: _relay.isScheme('https') ? 'wss' : 'ws',
      pathSegments: [..._relay.pathSegments.where((s) => s != ''), 'events'],
      query: [
        for (final topic in _replica.topics.keys) _parameter('topic', topic),
        'from=state&heartbeat=true',
        if (_delta) 'delta=true',
        if (keys != null) _parameter('keys', keys),
        if (_replica.id case final id?) _parameter('last_event_id', id),
      ].join('&'),
    );
  }

  /// Restarts the timer of rule 5.
  void _watch() {
    _timer?.cancel();
    _timer = Timer(_silence, () => _closed(_cut, 'no message for $_silence'));
  }

  void _receive(String text) {
    _watch();
    final message = jsonDecode(text) as Map<String, Object?>;
    _replica.apply(message);
    if (message['event'] == 'freshet.heartbeat') return;
    if (message['event'] == 'freshet.open') {
      _status = Status.live;
      _detail = null;
      _failures = 0;
      _wasForbidden = false;
      _wasUnauthorized = false;
    }
    if (message['event'] == 'freshet.error') {
      _reconnect(); // the relay has rejected the filter, and will say why
    } else {
      _changeKeys();
    }
    _changed();
  }

  void _changeKeys() {
    if (_replica.needsSnapshot) return _reconnect();
    final message = _replica.startKeyChange();
    if (message != null) _attempt?.socket?.add(message);
  }

  /// Decides what follows the end of an attempt: rules 4 and 6.
  void _closed(int code, String reason) {
    _detail = reason;
    final needsToken = code == 4401 || (code == 4403 && !_wasForbidden);
    final backoff = min(30000, 1000 << min<int>(_failures, 5));
    final delay = backoff - Random().nextInt(backoff ~/ 2);
    _failures++;
    final isRepeated = _wasUnauthorized;
    _wasUnauthorized = code == 4401;
    if (code == 1000 && reason == 'the topic has ended') {
      _detail = null;
      _replica.needsSnapshot ? _reconnect() : _disconnect(Status.ended);
    } else if (needsToken && _tokenFunction != null) {
      _token = null;
      _wasForbidden = code == 4403;
      if (_wasForbidden) {
        // A revocation covers the rest of its second.
        _reconnect(max(delay, 1000));
      } else {
        _reconnect(isRepeated ? delay : 0);
      }
    } else if (code >= 4400 && code < 4500) {
      _disconnect(Status.refused);
    } else {
      final retry = RegExp(r'^retry=(\d{1,9})').firstMatch(reason)?[1];
      _reconnect(retry == null ? delay : int.parse(retry));
    }
  }
}

String _parameter(String name, String value) =>
    '$name=${Uri.encodeComponent(value)}';

/// One connection. Its own HTTP client lets it abort a handshake that hangs.
class _Attempt {
  final _http = HttpClient();
  WebSocket? socket;

  Future<WebSocket> open(Uri url, String? token) async {
    final headers = {
      'Origin': '${url.scheme}://${url.authority}',
      if (token != null) 'Authorization': 'Bearer $token',
    };
    return socket = await WebSocket.connect(
      '$url',
      headers: headers,
      customClient: _http,
    );
  }

  void abandon() {
    _http.close(force: true);
    socket?.close().ignore();
  }
}
