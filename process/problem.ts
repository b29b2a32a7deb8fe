/** An expected failure in a command. The user sees its message without a stack trace. */
export class Problem extends Error {
  override readonly name = "Problem";
  readonly exitCode: number;

  constructor(message: string, exitCode = 1) {
    // Avoid doubled punctuation when the message ends by quoting another error's message.
    super(message.replace(/([.?])\.$/, "$1"));
    this.exitCode = exitCode;
  }
}

/** An unknown command or an invalid flag. The command's usage is printed after the message. */
export class UsageProblem extends Problem {
  constructor(message: string) {
    super(message, 2);
  }
}

/**
 * An invalid setting. The name is kept separately, so that a command can report the flag that the user typed
 * instead.
 */
export class SettingProblem extends UsageProblem {
  readonly setting: string;
  /** The rest of the message, such as "must be on or off." */
  readonly complaint: string;

  constructor(setting: string, complaint: string) {
    super(`${setting} ${complaint}`);
    this.setting = setting;
    this.complaint = complaint;
  }
}
