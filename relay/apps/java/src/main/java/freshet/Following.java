package freshet;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.Closeable;
import java.io.IOException;
import java.util.AbstractMap;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import okhttp3.Dispatcher;
import okhttp3.HttpUrl;
import okhttp3.OkHttpClient;
import okhttp3.Request;
import okhttp3.Response;
import okhttp3.WebSocket;
import okhttp3.WebSocketListener;
import org.json.JSONException;
import org.json.JSONObject;

/**
 * Keeps the latest value of each key of some topics, and says when they may be wrong. Any thread
 * may call any method, and none waits for the network. Rules are those of "Writing a client".
 */
public final class Following implements Closeable {
  private static final Pattern RETRY = Pattern.compile("retry=(\\d{1,9}) ?");
  private static final long NOTIFY_MILLIS = 16;
  private static final long NEW_KEY_MILLIS = 5000; // for a feed to bring a key's first value
  private static final int CUT = 1006; // the close code of an attempt without a close frame

  /** The status of the connection. REFUSED is final, until refresh(). */
  public enum Status {
    WAITING,
    LIVE,
    ENDED,
    REFUSED
  }

  /** Receives the state of the first topic, after any topic or the status has changed. */
  public interface Listener {
    void onChange(State state);
  }

  /** An immutable map from each key of a topic to its data, as published. */
  public static final class State extends AbstractMap<String, String> {
    /** Values may be out of date: there is no recent pulse for them, or their source is down. */
    public final boolean stale;

    /** Keys are missing: the relay has lost them, or a feed has no value for them. */
    public final boolean partial;

    /** The initial state, or the values of added keys, are still to come. */
    public final boolean loading;

    private final Map<String, String> data;

    private State(Map<String, String> values, boolean stale, boolean partial, boolean loading) {
      data = Collections.unmodifiableMap(new LinkedHashMap<>(values));
      this.stale = stale;
      this.partial = partial;
      this.loading = loading;
    }

    @Override
    public String get(Object key) {
      return data.get(key);
    }

    @Override
    public boolean containsKey(Object key) {
      return data.containsKey(key);
    }

    @Override
    public Set<Entry<String, String>> entrySet() {
      return data.entrySet();
    }

    /** Compares the flags too. Otherwise StateFlow and Compose would skip a change of them. */
    @Override
    public boolean equals(Object other) {
      if (!(other instanceof State)) {
        return data.equals(other);
      }
      State that = (State) other;
      boolean hasSameFlags =
          stale == that.stale && partial == that.partial && loading == that.loading;
      return hasSameFlags && data.equals(that.data);
    }

    @Override
    public int hashCode() {
      return data.hashCode();
    }
  }

  /** Says what to follow, and how. */
  public static final class Builder {
    private final OkHttpClient http;
    private final HttpUrl relay;
    private List<String> keys;
    private Callable<String> token;
    private boolean delta;
    private long everyMillis; // 0 = every event
    private long silenceMillis; // 0 = the default
    private Executor executor = Runnable::run;

    /** Takes the relay's URL, such as https://relay.example. */
    public Builder(OkHttpClient http, String relay) {
      this.http = http;
      this.relay = HttpUrl.parse(relay);
      if (this.relay == null) {
        throw new IllegalArgumentException("relay must be an http or https URL: " + relay);
      }
    }

    /** Selects up to 1,000 keys; a trailing "*" makes a prefix. The default is all keys. */
    public Builder keys(Collection<String> keys) {
      this.keys = new ArrayList<>(keys);
      return this;
    }

    /**
     * Sets the function that gets a new token, or null if the user is logged out. It runs on a
     * thread of its own, and may block.
     */
    public Builder token(Callable<String> token) {
      this.token = token;
      return this;
    }

    /** Asks for each value as the difference from the last one. */
    public Builder delta(boolean delta) {
      this.delta = delta;
      return this;
    }

    /** Asks for only the latest value of each key per interval, such as 500 ms or 2 s. */
    public Builder every(long duration, TimeUnit unit) {
      everyMillis = unit.toMillis(duration);
      if (everyMillis <= 0) {
        throw new IllegalArgumentException("every must be at least 1 ms");
      }
      return this;
    }

    /** Sets how long a connection may be silent at first. By default the relay's pulses decide. */
    public Builder silence(long duration, TimeUnit unit) {
      silenceMillis = unit.toMillis(duration);
      if (silenceMillis <= 0) {
        throw new IllegalArgumentException("silence must be at least 1 ms");
      }
      return this;
    }

    /** Sets a serial executor for listeners. By default they run on the timers' thread. */
    public Builder executor(Executor executor) {
      this.executor = executor;
      return this;
    }

    /** Connects, and follows up to 32 topics until close(). With none, the status is ENDED. */
    public Following follow(String... topics) {
      Following following = new Following(this, Arrays.asList(topics));
      if (keys != null) {
        following.awaitNewKeys();
      }
      following.refresh();
      return following;
    }
  }

  // Static after construction.
  private final OkHttpClient http;
  private final HttpUrl relay;
  private final Callable<String> tokenFunction;
  private final boolean delta;
  private final long everyMillis;
  private final Executor executor;
  private final String firstTopic; // null without topics
  private final ScheduledThreadPoolExecutor timers = new ScheduledThreadPoolExecutor(1);
  private final List<Listener> listeners = new CopyOnWriteArrayList<>();

  // Guarded by this.
  private final Replica replica;
  private final Proof proof = new Proof(new Proof.Clocks());
  private final Backoff backoff = new Backoff();
  private final Silence silence;
  private Future<?> expiry; // notifies when the proof runs out
  private Future<?> newKeys; // not null while an absent key counts as loading
  private Status status = Status.WAITING;
  private String detail;
  private Attempt attempt; // the current or the scheduled one; null if paused or over
  private String token;
  private boolean isLoggedIn; // the token function's last result was a token
  private boolean isMoving; // the relay has sent it on, so it counts as live while it has proof
  private boolean wasForbidden; // the relay's last answer was 4403
  private boolean wasUnauthorized; // the last attempt got 4401, and none has opened since
  private boolean isPaused;
  private boolean isNotifying;

  private Following(Builder options, List<String> topics) {
    // A WebSocket holds one of its dispatcher's 64 places for as long as it is open.
    http = options.http.newBuilder().dispatcher(new Dispatcher()).build();
    relay = options.relay;
    tokenFunction = options.token;
    delta = options.delta;
    everyMillis = options.everyMillis;
    silence = new Silence(options.silenceMillis, proof);
    executor = options.executor;
    firstTopic = topics.isEmpty() ? null : topics.get(0);
    replica = new Replica(topics, options.keys);
    timers.setRemoveOnCancelPolicy(true);
  }

  public synchronized Status getStatus() {
    return isMoving ? Status.LIVE : status;
  }

  /** Returns why the status is WAITING or REFUSED, or null. */
  public synchronized String getDetail() {
    return detail;
  }

  /** Returns the state of the first topic, or an empty state if there are no topics. */
  public State state() {
    if (firstTopic == null) {
      return new State(new LinkedHashMap<>(), false, false, false);
    }
    return state(firstTopic);
  }

  /** Returns the state of one of the followed topics. */
  public synchronized State state(String topic) {
    if (!replica.topics.containsKey(topic)) {
      throw new IllegalArgumentException(topic + " is not among " + replica.topics.keySet());
    }
    Replica.Topic known = replica.topics.get(topic);
    return new State(known.values, isStale(known), isPartial(known), isLoading(known));
  }

  /** Calls the listener soon, and then after changes, at most every 16 ms. */
  public synchronized void subscribe(Listener listener) {
    listeners.add(listener);
    changed();
  }

  public void unsubscribe(Listener listener) {
    listeners.remove(listener);
  }

  /** Replaces the key filter. Added keys get their current value. */
  public synchronized void setKeys(Collection<String> keys) {
    List<String> wanted = new ArrayList<>(keys);
    if (replica.addsKeys(wanted)) {
      awaitNewKeys();
    }
    boolean differs = replica.setKeys(wanted);
    if (status == Status.LIVE) {
      attempt.changeKeys();
    } else if (differs && status != Status.REFUSED) {
      reconnect(0);
    }
    changed();
  }

  /** Continues with a new token, also after REFUSED. Call it when the plan or user has changed. */
  public synchronized void refresh() {
    token = null;
    wasForbidden = false;
    reconnect(0);
    if (isPaused && isLoggedIn) {
      startAttempt(0); // only to notice a logout
    }
  }

  /** Disconnects and keeps the values, as stale. Call it when the app enters the background. */
  public synchronized void pause() {
    isPaused = true;
    proof.drop();
    if (!isOver()) {
      disconnect(Status.WAITING);
    }
  }

  /** Connects anew at once, unless over. Call it in the foreground, and on another network. */
  public synchronized void resume() {
    isPaused = false;
    if (!isOver()) {
      reconnect(0);
    }
  }

  /** Disconnects for good, removes the listeners, and frees the client's two threads. */
  @Override
  public synchronized void close() {
    listeners.clear();
    pause();
    timers.shutdownNow();
    http.dispatcher().executorService().shutdown();
  }

  private boolean isOver() {
    return status == Status.ENDED || status == Status.REFUSED;
  }

  // Rule 3.

  private boolean isStale(Replica.Topic topic) {
    if (getStatus() != Status.LIVE) {
      return status != Status.ENDED;
    }
    boolean isUnproven = topic.isBehind || topic.oldKeys != null || proof.isMissing();
    return !topic.hasEnded && (topic.isSourceDown || isUnproven);
  }

  private boolean isPartial(Replica.Topic topic) {
    return topic.isPartial || (topic.hasAbsentKey && !awaitsFirstValue(topic));
  }

  private boolean isLoading(Replica.Topic topic) {
    return (!isOver() && replica.isLoading()) || awaitsFirstValue(topic);
  }

  private boolean awaitsFirstValue(Replica.Topic topic) {
    return topic.hasAbsentKey && topic.values.isEmpty() && newKeys != null && !isOver();
  }

  /** Returns the marks of all topics, to compare. */
  private List<Boolean> marks() {
    List<Boolean> marks = new ArrayList<>();
    for (Replica.Topic topic : replica.topics.values()) {
      marks.addAll(Arrays.asList(isStale(topic), isPartial(topic), isLoading(topic)));
    }
    return marks;
  }

  private synchronized void awaitNewKeys() {
    newKeys = restart(newKeys, NEW_KEY_MILLIS, this::endNewKeys);
  }

  private synchronized void endNewKeys() {
    List<Boolean> before = marks();
    newKeys = null;
    if (!marks().equals(before)) {
      changed();
    }
  }

  /** Replaces a timer, which may be null. */
  private Future<?> restart(Future<?> timer, long millis, Runnable step) {
    if (timer != null) {
      timer.cancel(false);
    }
    return timers.isShutdown() ? null : timers.schedule(step, millis, MILLISECONDS);
  }

  private void disconnect(Status next) {
    if (attempt != null) {
      attempt.abandon();
      attempt = null;
    }
    replica.disconnect();
    status = next;
    isMoving = false;
    changed();
  }

  private void reconnect(long delayMillis) {
    if (firstTopic == null) {
      status = Status.ENDED;
      return;
    }
    disconnect(Status.WAITING);
    if (!isPaused) {
      startAttempt(delayMillis);
    }
  }

  /** Reconnects, and keeps the proof. */
  private void move(long delayMillis) {
    reconnect(delayMillis);
    isMoving = proof.remaining() > 0;
  }

  private synchronized void endProof() {
    isMoving &= proof.remaining() > 0; // a newer pulse may have come while this waited for the lock
    changed();
  }

  private void startAttempt(long delayMillis) {
    if (!timers.isShutdown()) {
      attempt = new Attempt();
      attempt.after(delayMillis, attempt::start);
    }
  }

  /** Decides what follows the end of an attempt: rules 4 and 6. */
  private void closed(int code, String reason) {
    Matcher retry = RETRY.matcher(reason);
    final boolean hasRetry = retry.lookingAt();
    boolean isUnexplained = !hasRetry && code != 1000 && code < 4400;
    if (isMoving && isUnexplained && backoff.mayRepeatMove()) {
      move(backoff.afterFailedMove());
      return;
    }
    String explanation = hasRetry ? reason.substring(retry.end()) : reason;
    detail = explanation.isEmpty() ? "the connection was closed with code " + code : explanation;
    proof.drop();
    boolean needsToken = code == 4401 || (code == 4403 && !wasForbidden);
    if (needsToken) {
      backoff.forgetTurn();
    }
    long delay = backoff.afterFailure(status == Status.LIVE);
    final boolean isRepeated = wasUnauthorized;
    wasUnauthorized = code == 4401;
    if (code == 1000 && reason.equals("the topic has ended")) {
      detail = null;
      if (replica.needsSnapshot()) {
        reconnect(0);
      } else {
        disconnect(Status.ENDED);
      }
    } else if (needsToken && isLoggedIn) {
      token = null;
      wasForbidden = code == 4403;
      if (wasForbidden) {
        reconnect(Math.max(delay, 1000)); // a revocation covers the rest of its second
      } else {
        reconnect(isRepeated ? delay : 0);
      }
    } else if (code >= 4400 && code < 4500) {
      disconnect(Status.REFUSED);
      if (code == 4401 || code == 4403) {
        replica.discard(); // they may be another user's
      }
    } else {
      reconnect(hasRetry ? Long.parseLong(retry.group(1)) : delay);
    }
  }

  private Request request() {
    HttpUrl.Builder url = relay.newBuilder();
    if (!relay.encodedPath().endsWith("/events")) {
      url.addPathSegment("events");
    }
    for (String topic : replica.topics.keySet()) {
      url.addQueryParameter("topic", topic);
    }
    url.addQueryParameter("from", "state").addQueryParameter("heartbeat", "true");
    url.addQueryParameter("pulse", "true").addQueryParameter("move", "true");
    if (everyMillis > 0) {
      boolean isSeconds = everyMillis % 1000 == 0;
      url.addQueryParameter("every", isSeconds ? everyMillis / 1000 + "s" : everyMillis + "ms");
    }
    if (delta) {
      url.addQueryParameter("delta", "true");
    }
    String keys = replica.keysParameter();
    if (keys != null) {
      url.addQueryParameter("keys", keys);
    }
    if (replica.id != null) {
      url.addQueryParameter("last_event_id", replica.id).addQueryParameter("catch_up", "state");
      if (replica.log != null) {
        url.addQueryParameter("log", replica.log);
      }
      for (Map.Entry<String, Replica.Topic> entry : replica.topics.entrySet()) {
        if (entry.getValue().isPartial) {
          url.addQueryParameter("partial", entry.getKey());
        }
      }
    }
    String origin = relay.toString().replaceFirst("^http(s?://[^/]*).*", "ws$1");
    Request.Builder request = new Request.Builder().url(url.build()).header("Origin", origin);
    if (token != null) {
      request.header("Authorization", "Bearer " + token);
    }
    return request.build();
  }

  private synchronized void changed() {
    if (!isNotifying && !listeners.isEmpty() && !timers.isShutdown()) {
      isNotifying = true;
      timers.schedule(() -> executor.execute(this::notifyListeners), NOTIFY_MILLIS, MILLISECONDS);
    }
  }

  private void notifyListeners() {
    State state;
    synchronized (this) {
      isNotifying = false;
      state = state();
    }
    for (Listener listener : listeners) {
      if (!listeners.contains(listener)) {
        continue; // an earlier one has called close() or unsubscribe()
      }
      try {
        listener.onChange(state);
      } catch (RuntimeException e) {
        // The timers' executor would swallow it.
        Thread thread = Thread.currentThread();
        thread.getUncaughtExceptionHandler().uncaughtException(thread, e);
      }
    }
  }

  /** One connection, from the wait before it to its end. Once abandoned, it has no effect. */
  private final class Attempt extends WebSocketListener {
    private Future<?> timer;
    private Future<?> login;
    private WebSocket socket;

    void start() {
      watch();
      if (tokenFunction != null && token == null) {
        login = http.dispatcher().executorService().submit(this::logIn);
      } else {
        connect();
      }
    }

    void connect() {
      if (replica.id == null) {
        proof.drop();
      }
      proof.requested();
      socket = http.newWebSocket(request(), this);
    }

    void logIn() {
      try {
        String result = tokenFunction.call();
        String fresh = result == null ? "" : result.trim();
        if (!fresh.matches("[!-~]*")) {
          throw new IOException("the token function must return a token in printable ASCII");
        }
        ifCurrent(() -> connectWith(fresh.isEmpty() ? null : fresh));
      } catch (Exception e) {
        ifCurrent(() -> closed(CUT, e.toString()));
      }
    }

    void connectWith(String fresh) {
      if (isLoggedIn && fresh == null) {
        replica.discard();
        changed();
      }
      token = fresh;
      isLoggedIn = fresh != null;
      if (isPaused) {
        disconnect(Status.WAITING);
      } else {
        connect();
      }
    }

    void receive(String text) {
      try {
        JSONObject message = new JSONObject(text);
        switch (message.optString("event")) {
          case "freshet.open":
            receiveOpen(message);
            break;
          case "freshet.pulse":
            receivePulse(message);
            break;
          case "freshet.heartbeat":
            silence.reset();
            break;
          case "freshet.move":
            move(Replica.dataOf(message).optLong("in"));
            break;
          case "freshet.error":
            reconnect(0); // the relay has rejected the filter, and will say why
            break;
          default:
            receiveEvent(message);
        }
      } catch (IOException | JSONException e) {
        closed(CUT, e.toString());
      }
      ifCurrent(this::watch);
    }

    void receiveOpen(JSONObject message) throws IOException, JSONException {
      JSONObject data = Replica.dataOf(message);
      proof.opened(data.optLong("time"), data.optLong("interval"));
      status = Status.LIVE;
      isMoving = false;
      detail = null;
      backoff.opened(message.optLong("retry"), data.optLong("retry"));
      wasForbidden = false;
      wasUnauthorized = false;
      receiveEvent(message);
    }

    void receivePulse(JSONObject message) throws IOException, JSONException {
      final List<Boolean> before = marks();
      JSONObject data = Replica.dataOf(message);
      proof.pulsed(data.getLong("time"), data.getLong("interval"));
      replica.apply(message);
      if (!proof.isMissing() && !replica.isInSnapshot()) {
        silence.reset();
      }
      expiry = restart(expiry, proof.remaining(), Following.this::endProof);
      if (proof.isOverdue() && !replica.isInSnapshot()) {
        reconnect(0);
      } else if (!marks().equals(before)) {
        changed();
      }
    }

    void receiveEvent(JSONObject message) throws IOException, JSONException {
      replica.apply(message);
      if (message.optString("event").equals("freshet.state")) {
        proof.drop(); // some values may follow the snapshot, with the log
      }
      // Without pulses, a busy connection has no heartbeats either.
      if (proof.bound() == 0 && message.has("key") && !replica.isInSnapshot()) {
        silence.reset();
      }
      changeKeys();
      changed();
    }

    void changeKeys() {
      if (replica.needsSnapshot()) {
        reconnect(0);
        return;
      }
      String message = replica.startKeyChange();
      if (message != null) {
        socket.send(message);
      }
    }

    /** Restarts the timer of rule 5. */
    void watch() {
      boolean isOpen = status == Status.LIVE;
      long limit = silence.limit(isOpen);
      after(limit, () -> {
        silence.exceeded(isOpen);
        closed(CUT, "no message for " + limit + " ms");
      });
    }

    void after(long millis, Runnable step) {
      timer = restart(timer, millis, () -> ifCurrent(step));
    }

    void ifCurrent(Runnable step) {
      synchronized (Following.this) {
        if (attempt == this) {
          step.run();
        }
      }
    }

    void abandon() {
      timer.cancel(false);
      if (login != null) {
        login.cancel(true);
      }
      if (socket != null) {
        socket.cancel();
      }
    }

    @Override
    public void onMessage(WebSocket from, String text) {
      ifCurrent(() -> receive(text));
    }

    @Override
    public void onClosing(WebSocket from, int code, String reason) {
      from.close(1000, null); // or OkHttp keeps the connection, even if it is canceled
      ifCurrent(() -> closed(code, reason));
    }

    @Override
    public void onFailure(WebSocket from, Throwable error, Response response) {
      ifCurrent(() -> closed(CUT, error.toString()));
    }
  }
}
