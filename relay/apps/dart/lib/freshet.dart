/// Follows the keyed state of a freshet relay's topics, over one WebSocket.
///
/// The rules that comments cite are those of "Writing a client" in the manual.
library;

import 'dart:async';
import 'dart:collection';
import 'dart:convert';
import 'dart:io';
import 'dart:math';

import 'src/backoff.dart';
import 'src/proof.dart';
import 'src/replica.dart';
import 'src/silence.dart';

/// Connects to [relay], such as `https://relay.example`, and follows up to 32
/// [topics] until [Following.close]. With none, the status is [Status.ended].
///
/// [keys] selects up to 1,000 keys, and a trailing `*` makes a prefix. [token]
/// gets a new token whenever one is needed, or null if the user is logged out.
/// [delta] asks for each value as the difference from the last one, and [every]
/// for only the latest value of each key per interval. [silence] is how long a
/// connection may be silent at first; by default the relay's pulses decide.
Following follow(
  String relay,
  List<String> topics, {
  Iterable<String>? keys,
  FutureOr<String?> Function()? token,
  bool delta = false,
  Duration? every,
  Duration? silence,
}) {
  final url = Uri.parse(relay);
  if (!(url.isScheme('http') || url.isScheme('https')) || url.host.isEmpty) {
    throw ArgumentError.value(relay, 'relay', 'must be an http or https URL');
  }
  if (every != null && every.inMilliseconds <= 0) {
    throw ArgumentError.value(every, 'every', 'must be at least 1 ms');
  }
  if (silence != null && silence.inMilliseconds <= 0) {
    throw ArgumentError.value(silence, 'silence', 'must be at least 1 ms');
  }
  final replica = Replica(topics, keys?.toSet());
  final following = Following._(url, replica, token, delta, every, silence);
  if (keys != null) following._awaitNewKeys();
  return following..refresh();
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
  TopicState._(Topic topic, _Marks marks)
      : stale = marks.stale,
        partial = marks.partial,
        loading = marks.loading,
        super(Map.of(topic.values));

  /// Values may be out of date: there is no recent pulse for them, or their
  /// source is down.
  final bool stale;

  /// Keys are missing: the relay has lost them, or a feed has no value for them.
  final bool partial;

  /// The initial state, or the values of added keys, are still to come.
  final bool loading;
}

typedef _Marks = ({bool stale, bool partial, bool loading});

/// Keeps the latest value of each key, and says when it may be wrong.
class Following {
  Following._(
    this._relay,
    this._replica,
    this._tokenFunction,
    this._delta,
    this._every,
    Duration? silence,
  ) {
    _silence = Silence(silence?.inMilliseconds, _proof);
  }

  static const _cut = WebSocketStatus.abnormalClosure;
  static const _notifyInterval = Duration(milliseconds: 16);
  static const _newKeyTime = Duration(seconds: 5); // for a feed's first value

  final Uri _relay;
  final Replica _replica;
  final FutureOr<String?> Function()? _tokenFunction;
  final bool _delta;
  final Duration? _every;
  final _proof = Proof(Clocks());
  final _backoff = Backoff();
  late final Silence _silence;
  final _listeners = <_Listener>{};

  Status _status = Status.waiting;
  String? _detail;
  _Attempt? _attempt;
  Timer? _timer; // the watchdog of an attempt, or the wait for the next one
  Timer? _notification;
  Timer? _expiry; // notifies when the proof runs out
  Timer? _newKeys; // not null while an absent key counts as loading
  String? _token;
  bool _isLoggedIn = false; // the token function's last result was a token
  bool _isMoving = false; // sent on by the relay, and live while it has proof
  bool _wasForbidden = false; // the relay's last answer was 4403
  bool _wasUnauthorized = false; // the last attempt got 4401; none opened since
  bool _isPaused = false;
  bool _isClosed = false;

  /// The status of the connection.
  Status get status => _isMoving ? Status.live : _status;

  /// Why the status is [Status.waiting] or [Status.refused], if that is known.
  String? get detail => _detail;

  bool get _isOver => _status == Status.ended || _status == Status.refused;

  /// Returns the state of a topic, by default the first.
  TopicState state([String? topic]) {
    final known = _topic(topic);
    return TopicState._(known, _marksOf(known));
  }

  /// Emits [state] at once, and after any topic or the status has changed, at
  /// most every 16 ms. A paused subscription gets only the newest. During
  /// [close] it emits the last state, and ends.
  Stream<TopicState> states([String? topic]) {
    _topic(topic);
    return Stream.multi((stream) {
      stream.add(state(topic));
      if (_isClosed) return stream.close().ignore();
      final listener = _Listener(stream, () => state(topic));
      _listeners.add(listener);
      stream.onCancel = () => _listeners.remove(listener);
    });
  }

  /// Replaces the key filter. Added keys get their current value.
  void setKeys(Iterable<String> keys) {
    final wanted = keys.toSet();
    if (_replica.addsKeys(wanted)) _awaitNewKeys();
    final differs = _replica.setKeys(wanted);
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
    if (_isPaused && _isLoggedIn && !_isClosed) {
      _timer = Timer(Duration.zero, _connect); // only to notice a logout
    }
  }

  /// Disconnects and keeps the values, as stale. Call it when the app enters
  /// the background.
  void pause() {
    _isPaused = true;
    _proof.drop();
    if (!_isOver) _disconnect(Status.waiting);
  }

  /// Connects anew at once, unless over. Call it in the foreground, and on
  /// another network.
  void resume() {
    _isPaused = false;
    if (!_isOver) _reconnect();
  }

  /// Disconnects for good, and ends the streams of [states].
  void close() {
    _isClosed = true;
    pause();
    _notification?.cancel();
    _expiry?.cancel();
    _newKeys?.cancel();
    final listeners = [..._listeners];
    _listeners.clear();
    for (final listener in listeners) {
      listener.end();
    }
  }

  Topic _topic(String? name) {
    final topics = _replica.topics;
    if (name == null && topics.isEmpty) return Topic();
    return topics[name ?? topics.keys.first] ??
        (throw ArgumentError.value(name, 'topic', 'is not followed'));
  }

  /// Rule 3.
  _Marks _marksOf(Topic topic) {
    final isUnproven = topic.isBehind || topic.isCatchingUp || _proof.isMissing;
    final isDoubtful = topic.isSourceDown || isUnproven;
    final isNew = topic.values.isEmpty && _newKeys != null && !_isOver;
    final awaitsFirstValue = topic.hasAbsentKey && isNew;
    return (
      stale: switch (status) {
        Status.live => isDoubtful && !topic.hasEnded,
        Status.ended => false,
        Status.waiting || Status.refused => true,
      },
      partial: topic.isPartial || (topic.hasAbsentKey && !awaitsFirstValue),
      loading: (!_isOver && _replica.isLoading) || awaitsFirstValue,
    );
  }

  /// Runs a step that changes no value, and notifies if it changes a mark.
  void _changeMarks(void Function() step) {
    final topics = _replica.topics.values;
    final before = {for (final topic in topics) topic: _marksOf(topic)};
    step();
    if (topics.any((topic) => _marksOf(topic) != before[topic])) _changed();
  }

  void _awaitNewKeys() {
    if (_isClosed || _replica.topics.isEmpty) return;
    _newKeys?.cancel();
    _newKeys = Timer(_newKeyTime, () => _changeMarks(() => _newKeys = null));
  }

  void _changed() {
    if (_isClosed) return;
    _notification ??= Timer(_notifyInterval, () {
      _notification = null;
      for (final listener in [..._listeners]) {
        if (_listeners.contains(listener)) listener.notify();
      }
    });
  }

  void _disconnect(Status next) {
    _timer?.cancel();
    _attempt?.abandon();
    _attempt = null;
    _replica.disconnect();
    _status = next;
    _isMoving = false;
    _changed();
  }

  void _reconnect([int milliseconds = 0]) {
    if (_replica.topics.isEmpty) {
      _status = Status.ended;
      return;
    }
    _disconnect(Status.waiting);
    if (_isPaused || _isClosed) return;
    _timer = Timer(Duration(milliseconds: milliseconds), _connect);
  }

  /// Reconnects, and keeps the proof.
  void _move(int milliseconds) {
    _reconnect(milliseconds);
    _isMoving = _proof.remaining > 0;
  }

  void _endProof() {
    _isMoving = false;
    _changed();
  }

  /// Runs one attempt to its end. Once abandoned, it has no effect.
  Future<void> _connect() async {
    final attempt = _attempt = _Attempt();
    _watch();
    try {
      final token = _token ?? await _newToken();
      if (_attempt != attempt) return;
      if (_isLoggedIn && token == null) {
        _replica.discard();
        _changed();
      }
      _token = token;
      _isLoggedIn = token != null;
      if (_isPaused) return _disconnect(Status.waiting);
      if (_replica.id == null) _proof.drop();
      _proof.requested();
      final socket = await attempt.open(_url(), token);
      if (_attempt != attempt) return attempt.abandon();
      await for (final text in socket) {
        if (_attempt == attempt) _receive(text as String);
        if (_attempt == attempt) _watch();
      }
      if (_attempt != attempt) return;
      _closed(socket.closeCode ?? _cut, socket.closeReason ?? '');
    } catch (error) {
      if (_attempt == attempt) _closed(_cut, '$error');
    }
  }

  Future<String?> _newToken() async {
    final token = (await _tokenFunction?.call())?.trim();
    if (token == null || token.isEmpty) return null;
    if (RegExp(r'^[!-~]+$').hasMatch(token)) return token;
    throw const FormatException('a token must be printable ASCII');
  }

  Uri _url() {
    final keys = _replica.keysParameter;
    final every = _every?.inMilliseconds;
    return _relay.replace(
      scheme: _relay.isScheme('https') ? 'wss' : 'ws',
      pathSegments: [
        ..._relay.pathSegments.where((segment) => segment != ''),
        if (!_relay.path.endsWith('/events')) 'events',
      ],
      query: [
        for (final topic in _replica.topics.keys) _parameter('topic', topic),
        'from=state&heartbeat=true&pulse=true&move=true',
        if (every != null)
          every % 1000 == 0 ? 'every=${every ~/ 1000}s' : 'every=${every}ms',
        if (_delta) 'delta=true',
        if (keys != null) _parameter('keys', keys),
        if (_replica.id case final id?) ...[
          _parameter('last_event_id', id),
          'catch_up=state',
          if (_replica.log case final log?) _parameter('log', log),
          for (final MapEntry(key: name, value: topic)
              in _replica.topics.entries)
            if (topic.isPartial) _parameter('partial', name),
        ],
      ].join('&'),
    );
  }

  /// Restarts the timer of rule 5.
  void _watch() {
    _timer?.cancel();
    final isOpen = _status == Status.live;
    final limit = _silence.limit(isOpen: isOpen);
    _timer = Timer(Duration(milliseconds: limit), () {
      _silence.exceeded(isOpen: isOpen);
      _closed(_cut, 'no message for $limit ms');
    });
  }

  void _receive(String text) {
    final message = jsonDecode(text) as Map<String, Object?>;
    switch (message['event']) {
      case 'freshet.open':
        _receiveOpen(message);
      case 'freshet.pulse':
        _changeMarks(() => _receivePulse(message));
      case 'freshet.heartbeat':
        _silence.reset();
      case 'freshet.move':
        _move(dataOf(message)['in'] as int? ?? 0);
      case 'freshet.error':
        _reconnect(); // the relay has rejected the filter, and will say why
      default:
        _receiveEvent(message);
    }
  }

  void _receiveOpen(Map<String, Object?> message) {
    final data = dataOf(message);
    _proof.opened(data['time'] as int?, data['interval'] as int?);
    _status = Status.live;
    _isMoving = false;
    _detail = null;
    _backoff.opened(message['retry'] as int?, data['retry'] as int?);
    _wasForbidden = false;
    _wasUnauthorized = false;
    _receiveEvent(message);
  }

  void _receivePulse(Map<String, Object?> message) {
    final data = dataOf(message);
    _proof.pulsed(data['time'] as int, data['interval'] as int);
    _replica.apply(message);
    if (!_proof.isMissing && !_replica.isInSnapshot) _silence.reset();
    _expiry?.cancel();
    _expiry = Timer(Duration(milliseconds: _proof.remaining), _endProof);
    if (_proof.isOverdue && !_replica.isInSnapshot) _reconnect();
  }

  void _receiveEvent(Map<String, Object?> message) {
    _replica.apply(message);
    // Some values may follow the snapshot, with the log.
    if (message['event'] == 'freshet.state') _proof.drop();
    // Without pulses, a busy connection has no heartbeats either.
    final isProgress = message.containsKey('key') && !_replica.isInSnapshot;
    if (_proof.bound == null && isProgress) _silence.reset();
    _changeKeys();
    _changed();
  }

  void _changeKeys() {
    if (_replica.needsSnapshot) return _reconnect();
    final message = _replica.startKeyChange();
    if (message != null) _attempt?.socket?.add(message);
  }

  /// Decides what follows the end of an attempt: rules 4 and 6.
  void _closed(int code, String reason) {
    final retry = RegExp(r'^retry=(\d{1,9}) ?').firstMatch(reason);
    final isUnexplained = retry == null && code != 1000 && code < 4400;
    if (_isMoving && isUnexplained && _backoff.mayRepeatMove) {
      return _move(_backoff.afterFailedMove());
    }
    _detail = reason.substring(retry?.end ?? 0);
    if (_detail == '') _detail = 'the connection was closed with code $code';
    _proof.drop();
    final needsToken = code == 4401 || (code == 4403 && !_wasForbidden);
    if (needsToken) _backoff.forgetTurn();
    final delay = _backoff.afterFailure(wasLive: _status == Status.live);
    final isRepeated = _wasUnauthorized;
    _wasUnauthorized = code == 4401;
    if (code == 1000 && reason == 'the topic has ended') {
      _detail = null;
      _replica.needsSnapshot ? _reconnect() : _disconnect(Status.ended);
    } else if (needsToken && _isLoggedIn) {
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
      // The values may be another user's.
      if (code == 4401 || code == 4403) _replica.discard();
    } else {
      _reconnect(retry == null ? delay : int.parse(retry[1]!));
    }
  }
}

String _parameter(String name, String value) =>
    '$name=${Uri.encodeComponent(value)}';

/// One subscription to [Following.states]. While it is paused, states are not
/// buffered: it gets the newest when it resumes.
class _Listener {
  _Listener(this._stream, this._state) {
    _stream.onResume = () {
      if (_hasMissed) notify();
    };
  }

  final MultiStreamController<TopicState> _stream;
  final TopicState Function() _state;
  bool _hasMissed = false;

  void notify() {
    _hasMissed = _stream.isPaused;
    if (!_hasMissed) _stream.addSync(_state());
  }

  void end() {
    _hasMissed = false;
    _stream.addSync(_state());
    _stream.close();
  }
}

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
