/* The rules for which message is due when. They do no I/O. Times are milliseconds since the epoch. */

/** Something that the owner has to hear of. None of its texts comes from the app. */
export interface Incident {
  /** The value of LIMPET_EVENT. */
  readonly event: string;
  /** The job that it concerns. Each job has its own limit. */
  readonly job?: string;
  readonly what: string;
  readonly visitors: string;
  /** The command that shows the logs. */
  readonly logs: string;
  /** Present for a problem that lasts: what to say when it has ended. */
  readonly resolved?: string;
}

export interface Notification {
  readonly event: string;
  readonly subject: string;
  /** The lines below the subject. */
  readonly lines: readonly string[];
  /** The runs of the command that have begun for it. */
  readonly attempts: number;
}

/** All incidents of one event, and of one job. */
interface Topic {
  /** The latest one. */
  incident: Incident;
  /** Incidents that no message has counted yet. */
  count: number;
  /** When the last message went out that the hourly limit counts. */
  sentAtMs: number;
  /** The problem lasts. */
  isOpen: boolean;
  /** The last message has said that it lasts. */
  isToldOpen: boolean;
  /** It has come back within the hour, so its end has to wait too. */
  isRepeated: boolean;
}

/** The content of `notifications.json`. Later releases read it, so fields are only added. */
export interface NotifyLedger {
  topics: Topic[];
  /** The oldest first. */
  outbox: Notification[];
  /** The failed starts that have followed each other. */
  failedStarts?: { readonly firstMs: number; readonly lastMs: number } | undefined;
  /** Of the last run of the command. */
  failure?: { readonly atMs: number; readonly how: string } | undefined;
}

export const hourMs = 3_600_000;
const outboxMax = 30;
/** The app's database may start a little later than the app. */
const startGraceMs = 30_000;
/** A start that begins so long after a failed one is no retry of it. */
const retryMsMax = 60_000;

function topicOf(ledger: NotifyLedger, incident: Incident): Topic {
  const known = ledger.topics.find((one) => one.incident.event === incident.event && one.incident.job === incident.job);
  if (known !== undefined) return known;
  const topic = { incident, count: 0, sentAtMs: 0, isOpen: false, isToldOpen: false, isRepeated: false };
  ledger.topics.push(topic);
  return topic;
}

/** A problem that lasts counts once, however often it is recorded. */
export function recordIncident(ledger: NotifyLedger, incident: Incident, nowMs: number): void {
  const topic = topicOf(ledger, incident);
  if (topic.isOpen) return;
  const isRepeated = topic.count > 0 || nowMs - topic.sentAtMs < hourMs;
  Object.assign(topic, { incident, count: topic.count + 1, isOpen: incident.resolved !== undefined, isRepeated });
}

/** For a problem of which the owner has heard in another way. */
export function recordTold(ledger: NotifyLedger, incident: Incident, nowMs: number): void {
  const told = { incident, count: 0, sentAtMs: nowMs, isOpen: true, isToldOpen: true, isRepeated: false };
  Object.assign(topicOf(ledger, incident), told);
}

export function resolveIncidents(ledger: NotifyLedger, hasEnded: (incident: Incident) => boolean): void {
  for (const topic of ledger.topics) if (topic.isOpen && hasEnded(topic.incident)) topic.isOpen = false;
}

/** Returns whether the starts have failed for long enough to tell the owner. */
export function recordFailedStart(ledger: NotifyLedger, beganMs: number, nowMs: number): boolean {
  const { failedStarts: before } = ledger;
  const isRetry = before !== undefined && before.firstMs <= nowMs && beganMs - before.lastMs < retryMsMax;
  ledger.failedStarts = { firstMs: isRetry ? before.firstMs : beganMs, lastMs: nowMs };
  return nowMs - ledger.failedStarts.firstMs >= startGraceMs;
}

/** Puts the messages that are due into the outbox. */
export function queueDue(ledger: NotifyLedger, nowMs: number): void {
  for (const topic of ledger.topics) {
    // A clock that was set back must not hold messages up for longer.
    topic.sentAtMs = Math.min(topic.sentAtMs, nowMs);
    const { incident, count, isOpen, isToldOpen, isRepeated } = topic;
    const mustWait = nowMs - topic.sentAtMs < hourMs;
    if (count > 0 && !mustWait) {
      ledger.outbox.push(describeTopic(topic));
      Object.assign(topic, { count: 0, sentAtMs: nowMs, isToldOpen: isOpen });
    } else if (isToldOpen && !isOpen && !(isRepeated && mustWait)) {
      const subject = incident.resolved ?? '';
      ledger.outbox.push({
        event: `${incident.event}-resolved`,
        subject,
        lines: [`Logs: ${incident.logs}`],
        attempts: 0,
      });
      Object.assign(topic, { isToldOpen: false, ...(isRepeated && { sentAtMs: nowMs }) });
    }
  }
  ledger.topics = ledger.topics.filter(
    ({ count, isOpen, isToldOpen, sentAtMs }) => count > 0 || isOpen || isToldOpen || nowMs - sentAtMs < hourMs,
  );
  // The first ones stay, because the command may be running for the first.
  ledger.outbox.splice(outboxMax);
}

function describeTopic({ incident, count, isOpen, isRepeated }: Topic): Notification {
  const { event, what, visitors, logs, resolved } = incident;
  const times = count === 1 ? 'once more' : `${count} times`;
  const lines = [
    ...(isRepeated || count > 1 ? [`This has happened ${times} since the last message about it.`] : []),
    ...(resolved !== undefined && !isOpen ? [`It is over: ${resolved}.`] : [visitors]),
    `Logs: ${logs}`,
  ];
  return { event, subject: what, lines, attempts: 0 };
}
