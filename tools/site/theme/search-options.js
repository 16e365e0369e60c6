// The search takes a leading dash for an operator, so it would not find an option such as --follow.
window.Worker = class extends Worker {
  constructor(url) {
    super(url);
    const post = this.postMessage.bind(this);
    this.postMessage = message => {
      if (typeof message.data !== "string") return post(message);
      post({ ...message, data: message.data.replace(/(^|\s)-+/g, "$1") });
    };
  }
};
